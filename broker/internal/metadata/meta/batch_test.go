package meta

import (
	"strconv"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

func TestDeletionsThatAffectEachOtherShareNoBatch(t *testing.T) {
	b := newGroupBatch()
	b.add(Deletion{Entry: Entry{"a_b", true}, Topics: []string{"%RETRY%a_b"}})
	for group, want := range map[string]bool{"a": true, "a_b": true, "a_b_c": true, "a_b+c": true, "a_c": false} {
		check.Equal(t, group, b.mustPrecede(group, []state.QueueOffset{{Topic: "T"}}), want)
	}
	check.Equal(t, "a reader of the retries", b.mustPrecede("x", []state.QueueOffset{{Topic: "%RETRY%a_b"}}), true)
	for i := range maxBatchNames {
		b.add(Deletion{Entry: Entry{strconv.Itoa(i), true}})
	}
	check.Equal(t, "a full batch", b.mustPrecede("x", nil), true)
}
