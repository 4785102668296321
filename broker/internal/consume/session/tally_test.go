package session

import (
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
)

func TestTallyCountsWithoutAllocating(t *testing.T) {
	own := &Subscription{expr: check.Must(filter.Compile("n > 1"))}
	wider := &Subscription{expr: check.Must(filter.Compile("n = 'wanted'"))}
	c, share := &conf.Broker{}, &Share{own: own, others: []*Subscription{wider}}
	var tally Tally
	plain, text := own.Filter("T", c), message.Props("n\x01text\x02")
	allocations := testing.AllocsPerRun(9, func() { tally.Counting(plain, own, nil).Props(text) })
	check.Equal(t, "allocations", allocations, 0)
	check.Equal(t, "failures", tally.Failed, 10)

	takes := tally.Counting(share.Filter("T", c), own, share).Props
	check.Equal(t, "the message of another member", takes(message.Props("n\x01wanted\x02")), true)
	check.Equal(t, "failures then", tally.Failed, 10)
}
