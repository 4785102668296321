package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/tools/adminclient"
)

// oldMessage is an acknowledged message that can be read again until it expires.
type oldMessage struct {
	number           int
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

// readHistory reads messages that have left the master's disk.
func (s *soak) readHistory(ctx context.Context, f *flow) {
	for clock.Sleep(ctx, clock.Real{}, time.Second/2) {
		addr := *s.load.master.Load()
		p, err := find(s.cluster.brokers, "master", func(p *process) bool { return p.addr == addr })
		if err != nil {
			s.fail(err)
			return
		}
		if m, ok := s.history.pick(p.localStart(), s.timeline.brokerTime(time.Now())); ok {
			s.insist(ctx, f, func() error { return s.readOld(ctx, f, m) })
		}
	}
}

// readOld returns an error if the read must be repeated, and fails the run if its answer is wrong.
func (s *soak) readOld(ctx context.Context, f *flow, m oldMessage) error {
	queue := adminclient.Broker{Name: groupName, Addr: *s.load.master.Load()}.Queue(f.topic(), 0)
	result, err := s.admin.Pull(ctx, queue, adminclient.PullOptions{Offset: m.offset, Limit: 1, Group: consumerGroup})
	if err = s.note(ctx, f, err); m.mayHaveExpired(s.timeline.brokerTime(time.Now())) {
		return nil
	}
	switch {
	case err != nil:
		return err
	case len(result.Messages) == 0:
		s.fail(fmt.Errorf("cold storage: %s answers %s and %d for offset %d, which has not expired",
			queue.Addr, result.Status, result.NextOffset, m.offset))
	case !slices.Equal(result.Messages[0].Record.Body(), f.body(m.number)):
		s.fail(fmt.Errorf("cold storage: offset %d no longer holds message %d", m.offset, m.number))
	default:
		s.history.coldReads.Add(1)
	}
	return nil
}
