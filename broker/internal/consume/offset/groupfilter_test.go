package offset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAStoredFilterMatchesItsGroupsAndFewOthers(t *testing.T) {
	var written groupFilter
	for i := range 50 {
		written.add(fmt.Sprint("reader-", i))
	}
	row := suspectNotes.Put(Key{Topic: strings.Repeat("t", meta.MaxTopicLen)}, &written).Filter
	check.Equal(t, "the charge", limits.ExcessOfRow(len(row.Topic)+len(row.ConsumerGroup)+len(row.Expression)), 0)
	read, ok := parseGroupFilter(row.Expression)
	check.Equal(t, "parsed", ok, true)
	others := 0
	for i := range 10_000 {
		switch matches := read.mayHave(fmt.Sprint("reader-", i)); {
		case i < 50:
			check.Equal(t, "a group of the filter matches", matches, true)
		case matches:
			others++
		}
	}
	if others > 100 {
		t.Errorf("%d other groups match", others)
	}
	longName := strings.Repeat("g", 200)
	check.Equal(t, "allocations", testing.AllocsPerRun(10, func() {
		read, _ := parseGroupFilter(row.Expression)
		read.mayHave(longName)
	}), 0)
}

func TestAMalformedFilterIsNone(t *testing.T) {
	for _, text := range []string{"", `["G"]`, `"AAAA"`, strings.Repeat("!", 112), strings.Repeat("A", 110) + "=="} {
		_, ok := parseGroupFilter(text)
		check.Equal(t, "parsed "+text, ok, false)
	}
}
