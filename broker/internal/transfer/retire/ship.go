package retire

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/removal"
)

const requestTimeout = 3 * time.Second

// sender hands messages over during one term. Its fields belong to the goroutine of RunMaster.
type sender struct {
	*Service
	term    *journal.Term
	shipper *shipment.Shipper
	routes  routes
}

func (c *sender) cluster() *cluster.Client {
	return cluster.Via(c.Transport, requestTimeout, cluster.SplitAddrs(c.Config().NamesrvAddr)...)
}

// round empties the outboxes, and then fills those whose heirs have answered. It reports whether
// the next round should follow at once.
func (c *sender) round(ctx context.Context) (busy bool, err error) {
	var p plan
	var outboxes []outbox
	if err := c.decide(c.term, func() error {
		p, outboxes = c.State.view()
		return nil
	}); err != nil {
		return false, err
	}
	masters, err := c.cluster().Masters(ctx)
	if err != nil {
		return false, fmt.Errorf("look up the other broker groups: %w", err)
	}
	var open []int
	for i, heir := range p.Heirs {
		failure := c.shipper.Try(heir, func() error { return c.ship(ctx, &p, i, outboxes[i], masters[heir]) })
		if failure == nil {
			open = append(open, i)
		}
		err = errors.Join(err, failure)
	}
	if len(open) == 0 || p.Stage == adminext.Serving {
		return false, err
	}
	busy, fillErr := c.fill(ctx, p.ID, open)
	return busy, errors.Join(err, fillErr)
}

// ship sends the messages of an outbox to the master at addr. It asks even if there is none, so that
// no message enters the outbox of an heir that would refuse it.
func (c *sender) ship(ctx context.Context, p *plan, index int, o outbox, addr string) error {
	if addr == "" {
		return errors.New("this retiring broker group's messages wait, because the group that is to take them has no " +
			"master")
	}
	end := o.Shipped + int64(len(o.Waiting))
	for number, first := o.Shipped, true; number < end || first; first = false {
		data, next, err := shipment.Pack(streamOf(p.ID, index), number, end, func(m *shipment.Message) error {
			return c.readWaiting(m, o.Waiting[m.Number-o.Shipped].Offset, p.Heirs[index])
		})
		if err != nil {
			return err
		}
		number = next
		reply, err := c.cluster().Call(ctx, addr, cluster.Request{Code: code.TakeHandover, Body: data})
		if err != nil {
			return err
		}
		if taken, err := strconv.ParseInt(string(reply.Body), 10, 64); err != nil || taken > end {
			return fmt.Errorf("the receiver has %.20q messages of %d sent; "+
				"after a restore, cancel the retirement and begin again", reply.Body, end)
		}
	}
	if len(o.Waiting) == 0 {
		return nil
	}
	return c.decide(c.term, func() error {
		return c.appendControl(c.term, control{ID: p.ID, Outbox: index, Shipped: end})
	})
}

// readWaiting reads the record of an outbox at a log offset, as shipment.Pack asks for it.
func (c *sender) readWaiting(m *shipment.Message, offset int64, heir string) error {
	_, err := c.Journal.ReadOriginal(offset, nil, &m.Record)
	if errors.Is(err, journal.ErrLost) && offset < c.State.Pinned() { // The next round finds its copy.
		return fmt.Errorf("the message at CommitLog offset %d was moved out of an expired segment", offset)
	} else if err != nil {
		return err
	}
	topic, queueID := destination(&m.Record)
	if c.Meta.Topic(topic) == nil {
		c.removals.Record("waiting messages", removal.Command,
			"a message is not handed to another broker group, because its topic was deleted",
			zap.String("topic", topic))
		return journal.ErrLost
	}
	m.QueueID, _ = c.Static.Place(topic, queueID, heir)
	return nil
}

// Pinned implements kind.Mover.
func (s *Service) Pinned() int64 { return s.State.Pinned() }

// PinnedBytes implements kind.Mover.
func (s *Service) PinnedBytes() (total int64) {
	_, outboxes := s.State.view()
	for _, o := range outboxes {
		for _, w := range o.Waiting {
			total += w.Size
		}
	}
	return total
}

// Vacate implements kind.Mover. A moved message keeps its number.
func (s *Service) Vacate(_ context.Context, t *journal.Term, below int64) error {
	if s.Pinned() >= below {
		return nil
	}
	return s.decide(t, func() (err error) {
		_, outboxes := s.State.view()
		for i, o := range outboxes {
			for _, w := range o.Waiting {
				if w.Offset < below && !errors.Is(err, brokerapi.ErrNotMaster) {
					err = errors.Join(err, s.move(t, int32(i), w.Offset))
				}
			}
		}
		return err
	})
}

// move copies a record of an outbox. One that is lost leaves a record without a topic in its place.
func (s *Service) move(t *journal.Term, outbox int32, offset int64) error {
	var v message.View
	d := journal.OwnDraft(rocketmq.OutboxTopic, 0, nil)
	if _, err := s.Journal.ReadOriginal(offset, nil, &v); err == nil {
		d = rocketmq.Replay.Draft(&v, s.Journal.StoreHost(), nil)
	} else if !errors.Is(err, journal.ErrLost) {
		return err
	}
	d.Topic = rocketmq.OutboxTopic
	d.QueueID = outbox
	d.Properties = message.AppendProp(d.Properties, rocketmq.PropHandover, movedValue)
	rocketmq.MarkHandover.Set(&d, offset)
	return s.appendDraft(&d, t.AppendCopies)
}
