package retire

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
)

const (
	// routeLifetime is the age at which the groups of a topic are looked up again.
	routeLifetime = 10 * time.Second
	// maxDeadLetters and maxDeadLetterBytes bound the dead letters of one round.
	maxDeadLetters     = 256
	maxDeadLetterBytes = 4 << 20
)

// routes remembers which groups serve a topic. Services offer their messages under a lock, so a
// topic that is not known yet is only noted, and looked up afterwards.
type routes struct {
	known  map[string]route
	wanted map[string]bool
}

type route struct {
	groups []string
	at     time.Time
}

// filler chooses the outboxes in one round.
type filler struct {
	*sender
	plan   plan
	open   []int // The outboxes that are empty, and whose heirs answer.
	filled int
	stuck  error // Why a message was passed over.
}

// fill copies a batch of messages to the open outboxes. It reports whether there may be more.
func (c *sender) fill(ctx context.Context, planID string, open []int) (more bool, err error) {
	f := &filler{sender: c, open: open}
	err = c.decide(c.term, func() (err error) {
		var outboxes []outbox
		f.plan, outboxes = c.State.view()
		if f.plan.ID != planID || f.plan.Stage == adminext.Serving {
			return nil
		}
		if invariant.Enabled {
			checkEmpty(outboxes, open)
		}
		if !c.Journal.MayDeliver() {
			return errors.New("a replica's disk has no room for temporary copies of the messages to move")
		}
		for _, k := range *c.Kinds {
			if k.HandOver != nil {
				kindHasMore, failure := k.HandOver(c.term, f.divert)
				more = more || kindHasMore
				err = errors.Join(err, failure)
			}
		}
		return errors.Join(err, f.copyDeadLetters())
	})
	learned, lookupErr := c.lookUpRoutes(ctx)
	more = more || learned || f.filled > 0
	return err == nil && more, errors.Join(err, lookupErr, f.stuck)
}

// divert implements journal.Divert.
func (f *filler) divert(d *message.Draft, dueMs int64) bool {
	if !f.address(d) {
		return false
	}
	d.Properties = message.AppendProp(d.Properties, rocketmq.PropHandoverDueMs, strconv.FormatInt(dueMs, 10))
	return true
}

// address moves a draft to an outbox, and reports whether it has found one.
func (f *filler) address(d *message.Draft) bool {
	d.Properties = rocketmq.Shorten(d.Properties, message.MaxProperties-propertyRoom)
	if len(d.Properties) > message.MaxProperties-propertyRoom {
		f.stuck = fmt.Errorf("the properties of a message of %q are too long for a handover", d.Topic)
		return false
	}
	topic := rocketmq.GoverningTopic(d.Topic)
	if f.Meta.IsImplied(topic) { // Every group has every LMQ, but no route shows it.
		topic = rocketmq.SelfTestTopic
	}
	r, known := f.routes.known[topic]
	if !known || f.Clock.Now().Sub(r.at) > routeLifetime {
		if f.routes.wanted == nil {
			f.routes.wanted = map[string]bool{}
		}
		f.routes.wanted[topic] = true
		if !known {
			return false
		}
	}
	fit := slices.DeleteFunc(slices.Clone(f.open), func(i int) bool {
		_, takes := f.Static.Place(d.Topic, d.QueueID, f.plan.Heirs[i])
		return !takes || !slices.Contains(r.groups, f.plan.Heirs[i])
	})
	if len(fit) == 0 && rocketmq.IsGroupTopic(d.Topic) { // The heir creates it.
		fit = f.open
	}
	if len(fit) == 0 {
		f.stuck = fmt.Errorf("no other broker group that answers has the topic %q", d.Topic)
		return false
	}
	d.Topic = rocketmq.OutboxTopic
	d.QueueID = int32(fit[int(d.QueueID)%len(fit)])
	f.filled++
	return true
}

// lookUpRoutes reports whether it has learned of a further topic.
func (c *sender) lookUpRoutes(ctx context.Context) (learned bool, _ error) {
	if c.routes.known == nil {
		c.routes.known = map[string]route{}
	}
	for _, topic := range slices.Sorted(maps.Keys(c.routes.wanted)) {
		found, err := c.cluster().Route(ctx, topic)
		if err != nil && cluster.Code(err) != code.TopicNotExist {
			return learned, fmt.Errorf("look up the route of %q: %w", topic, err)
		}
		r := route{at: c.Clock.Now()}
		for _, shard := range cluster.Shards(found) {
			if shard.Readable > 0 {
				r.groups = append(r.groups, shard.Broker)
			}
		}
		_, known := c.routes.known[topic]
		learned = learned || !known
		c.routes.known[topic] = r
		delete(c.routes.wanted, topic)
	}
	return learned, nil
}

// copyDeadLetters copies the open dead letters that no consumer group reads. Any others count as lag.
func (f *filler) copyDeadLetters() (err error) {
	count := 0
	size := 0
	online := f.Subscribers()
	for _, q := range f.Queues.All() {
		if !strings.HasPrefix(q.Topic, message.DLQPrefix) || f.Meta.Topic(q.Topic) == nil {
			continue
		}
		spans, failure := f.openLetters(q)
		if failure == nil && len(spans) == 0 {
			continue
		}
		r := &f.plan.Retirement
		if failure == nil && isConsumed(f.consumers(q.Topic, online[q.Topic], f.Tables.OffsetsOfTopic(q.Topic), r), r) {
			continue
		}
		for failure == nil && len(spans) > 0 && count < maxDeadLetters && size < maxDeadLetterBytes {
			var n int
			if n, failure = f.copyDeadLetter(q, spans[0].begin); n < 0 {
				break
			}
			spans[0].begin++
			if spans[0].begin == spans[0].end {
				spans = spans[1:]
			}
			count += min(n, 1)
			size += n
		}
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", q.Topic, failure))
		}
	}
	return err
}

// copyDeadLetter returns the size of the copy, 0 for a message that is lost, or -1 if it must wait.
func (f *filler) copyDeadLetter(q *queue.Queue, offset int64) (size int, _ error) {
	unit, err := f.Store.Unit(q, offset)
	if err != nil || unit.Filler() {
		return 0, err
	}
	var v message.View
	if _, err := f.Journal.ReadOriginal(unit.Phy, nil, &v); errors.Is(err, journal.ErrLost) {
		f.stuck = fmt.Errorf("read the message to hand over at offset %d of %s: %w", offset, q.Topic, err)
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	d := rocketmq.Handover.Draft(&v, f.Journal.StoreHost(), nil)
	d.Topic, d.QueueID, d.Properties = q.Topic, q.ID, rocketmq.AppendDestination(d.Properties, q.Topic, q.ID)
	if !f.address(&d) {
		return -1, nil
	}
	rocketmq.MarkHandover.Set(&d, unit.Phy)
	err = f.appendDraft(&d, f.term.AppendCopies)
	return d.Size(), err
}

// span holds the queue offsets in [begin, end). It is not empty.
type span struct{ begin, end int64 }

// openLetters returns the dead letters in q that are still to be handed over. One that was resent or
// dismissed stays, because it would be open again on the heir.
func (s *Service) openLetters(q *queue.Queue) (spans []span, _ error) {
	next, err := s.State.FirstUncopied(s.Store, q)
	for _, r := range s.Handled(strings.TrimPrefix(q.Topic, message.DLQPrefix)) {
		if r.QueueID == q.ID {
			spans = append(spans, span{next, r.Begin})
			next = max(next, r.End)
		}
	}
	spans = append(spans, span{next, q.Max()})
	return slices.DeleteFunc(spans, func(s span) bool { return s.begin >= s.end }), err
}

// FirstUncopied returns the offset of the first dead letter in q that is in no outbox yet.
func (s *State) FirstUncopied(store Store, q *queue.Queue) (int64, error) {
	first, err := store.MinOffset(q)
	below := s.copiedBelow(q.Topic, q.ID)
	for end := q.Max(); err == nil && below > 0 && first < end; {
		middle := first + (end-first)/2
		unit := queue.Gap
		for next := middle; err == nil && unit.Filler() && next < end; next++ { // A lost letter has no log offset.
			unit, err = store.Unit(q, next)
		}
		if unit.Phy < below && !unit.Filler() {
			first = middle + 1
		} else {
			end = middle
		}
	}
	return first, err
}
