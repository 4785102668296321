package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
)

// oldMessage is an acknowledged message that can be read again until it expires.
type oldMessage struct {
	*workload.Message
	offset, position int64
	storedAfter      time.Time // On the brokers' clocks.
}

func (m oldMessage) mayHaveExpired(brokerTime time.Time) bool {
	return brokerTime.Sub(m.storedAfter) >= coldRetention
}

// history remembers one message of each segment that has not expired.
type history struct {
	coldReads atomic.Int64

	mu       sync.Mutex
	messages []oldMessage
	end      int64
}

func (h *history) add(m oldMessage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.position/soakSegmentBytes > h.end/soakSegmentBytes {
		h.messages = append(h.messages, m)
	}
	h.end = m.position
}

func (h *history) logEnd() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.end
}

// pick forgets what may have expired, and returns a random one of the messages below a position.
func (h *history) pick(below int64, brokerTime time.Time) (oldMessage, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.messages = slices.DeleteFunc(h.messages, func(m oldMessage) bool { return m.mayHaveExpired(brokerTime) })
	count := slices.IndexFunc(h.messages, func(m oldMessage) bool { return m.position >= below })
	if count <= 0 {
		return oldMessage{}, false
	}
	return h.messages[rand.IntN(count)], true
}

// remember notes where the large messages are, which turn the disks over.
func (s *soak) remember(m *workload.Message, sent workload.Send) {
	if m.Flow.Name == bulkFlow && sent.Succeeded() {
		s.history.add(oldMessage{m, sent.Offset, sent.Position, s.ageing.earliestBrokerTime(sent.Begin)})
	}
}

// coldEnd returns the position below which the master reads from cold storage.
func (s *soak) coldEnd() int64 {
	for _, p := range s.cluster.brokers {
		if p.addr == s.load.target() {
			return p.localStart()
		}
	}
	return 0
}

// readHistory reads cold messages of any age, whereas the lagging consumers read only the newest.
func (s *soak) readHistory(ctx context.Context) {
	for clock.Pause(ctx, time.Second/2) {
		m, ok := s.history.pick(s.coldEnd(), s.ageing.brokerTime(time.Now()))
		if !ok {
			continue
		}
		if err := s.load.atMaster(ctx, func(addr string) error { return s.readOld(ctx, addr, m) }); err != nil {
			s.fail(fmt.Errorf("cold storage: read offset %d: %w", m.offset, err))
		}
	}
}

// readOld returns an error if the read must be repeated, and fails the run if its answer is wrong.
func (s *soak) readOld(ctx context.Context, addr string, m oldMessage) error {
	queue := adminclient.Broker{Name: groupName, Addr: addr}.Queue(bulkFlow, 0)
	one := adminclient.PullOptions{Offset: m.offset, Limit: 1, Group: consumerGroup}
	result, err := s.cluster.ask(requestTimeout).Pull(ctx, queue, one)
	if m.mayHaveExpired(s.ageing.brokerTime(time.Now())) {
		return nil
	}
	switch {
	case err != nil:
		return err
	case len(result.Messages) == 0:
		s.fail(fmt.Errorf("cold storage: %s answers a pull with %s and next offset %d, but offset %d has not expired",
			queue.Addr, result.Status, result.NextOffset, m.offset))
	case !slices.Equal(result.Messages[0].Record.Body(), m.Body()):
		s.fail(fmt.Errorf("cold storage: offset %d no longer holds message %d", m.offset, m.Number))
	default:
		s.history.coldReads.Add(1)
	}
	return nil
}
