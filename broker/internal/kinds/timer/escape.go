package timer

import (
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// Settlement implements acting.Settler. Its record ends the timer.
func (*State) Settlement(v *message.View) *message.Draft {
	origin := rocketmq.MarkOf(v).Value
	d := new(message.Draft)
	f := parseFields(v.Properties())
	draftCancellation(d, index.Key{DueMs: f.dueMs, Phy: origin}, string(f.topic), chargeOf(v, &f))
	return d
}

// Awaits implements acting.Awaiter.
func (s *State) Awaits(v *message.View) (pending bool, err error) {
	k := index.Key{DueMs: parseFields(v.Properties()).dueMs, Phy: rocketmq.MarkOf(v).Value}
	err = s.index.Scan(k, func(e index.Entry) bool {
		pending = e.Key == k
		return false
	})
	return pending, err
}
