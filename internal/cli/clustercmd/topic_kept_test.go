package clustercmd

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestKeepUnread(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create Invoices -keep-unread", 0)
		d.expect("produce Invoices < one\ntwo\nthree", 0)
		d.expect("topic show Invoices", 0, "keeps 3 unread messages .* no consumer group has read", "!Warning")
		d.expect("topic update Invoices -keep-unread", 1, "already")
		d.expect("topic update Invoices -keep-unread=false -yes", 0)
		d.expect("topic show Invoices", 0, "!unread")
		d.expect("topic create State -keep-unread -attribute cleanup.policy=COMPACTION", 1, "it is compacted")
	})
}

func TestShowNamesWhatIsNotKept(t *testing.T) {
	info := topicInfo{
		Attributes: map[string]string{"keep.unread": "true"}, Kept: &usage.Kept{Messages: 2, Unprotected: 5},
		Parts: []topicPart{{Broker: "old", usage: new(usage.Topic)}},
	}
	for _, want := range []string{"the 5 older ones expire", "not in force on old"} {
		check.Equal(t, want, strings.Contains(info.keptText(), want), true)
	}
}
