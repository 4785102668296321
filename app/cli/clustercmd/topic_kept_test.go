package clustercmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/topicinfo"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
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
		Parts: []topicPart{{Broker: "old", read: topicinfo.Part{Usage: new(usage.Topic)}}},
	}
	for _, want := range []string{"the 5 older ones expire", "not in force on old"} {
		check.Equal(t, want, strings.Contains(info.keptText(), want), true)
	}
}

func TestShowAdvisesToGiveMessagesUpOnlyForAFillingShare(t *testing.T) {
	for fullness, advises := range map[float64]bool{0.02: false, 0.5: false, 0.6: true} {
		info := topicInfo{Name: "T", Kept: &usage.Kept{Messages: 2, Behind: "g", Fullness: fullness}}
		text := info.keptText()
		check.Equal(t, text, strings.Contains(text, "castor consumer unsubscribe g -topic T"), advises)
	}
}

func TestKeepFor(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("consumer create ledger", 0)
		d.expect("topic create Invoices -keep-for ledger,audti", 0, "for audti, but there is no such", "!for ledger")
		d.expect("produce Invoices < one\ntwo\nthree", 0)
		d.expect("topic show Invoices", 0, "keep.for=ledger;audti", "Warning: .* for audti", "ledger 0 3")
		d.expect("consumer unsubscribe ledger -topic Invoices -yes", 1, "topic update Invoices -keep-for")
		d.expect("topic update Invoices -keep-for ledger -yes", 0, "!no such")
		d.expect("consume Invoices -group ledger", 0, "three", "!creates")
		d.expect("topic update Invoices -keep-unread=false -yes", 0)
		d.expect("topic show Invoices", 0, "!keep.for")
	})
}

func TestUnsubscribe(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create Invoices -keep-unread", 0)
		d.expect("produce Invoices < one\ntwo\nthree", 0)
		d.expect("consume Invoices -group look", 0, "no consumer group look, so this creates it", "full disk")
		d.expect("consumer reset look -topic Invoices -to earliest -yes", 0)
		d.expect("topic show Invoices", 0, "look is behind in Invoices", "!-keep-unread=false")
		d.expect("consumer unsubscribe look", 1, "-topic")
		d.expect("consumer unsubscribe look -topic Invoices -dry-run", 0, "would give up Invoices, with 3 unread")
		d.expect("history", 0, "!subscribed")
		d.expect("consumer unsubscribe look -topic Invoices -yes", 0, "with 3 unread", "consumer restore look")
		d.expect("consumer unsubscribe look -topic Invoices -yes", 1, "has no subscription")
		d.expect("history", 0, "subscribed")
		d.expect("consumer show look", 0, "Lag: 0")
		d.expect("consumer restore", 0, "look .* unsubscribed from Invoices")
		d.expect("consumer restore look", 0, "restored, with its offsets in Invoices")
		d.expect("consumer show look", 0, "Lag: 3")
	})
}

func TestAGroupThatHoldsKeptMessagesDoesNotKeepUp(t *testing.T) {
	info := describeGroup(&lag.Group{Backlog: adminext.Backlog{Clients: 1, Lag: 3, Untaken: 3, Holds: 3}})
	check.Equal(t, "the state", fmt.Sprint(info.State, len(info.Findings)), "Behind1")
	cause := usage.Kept{Messages: 3, Behind: "g", Others: "h"}.Cause("T")
	check.Equal(t, cause, strings.Contains(cause, "castor topic update T -keep-for"), true)
}
