package compact

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// These are reciprocals of parts of the disk. The file can take 2.5 times the size of its
	// topics, and its rewrite needs that size once more, so all topics together should stay within
	// a quarter.
	topicShare, totalShare = 10, 4
	// Beyond that, each topic can use a small share of a reserve, so that the large ones do not starve it.
	leastShare, reserveShare = 100, 50
	// smallMarker is the largest body with which a deletion is accepted whatever it replaces.
	smallMarker = 1 << 10

	// checkpointPause is the least time between two checkpoints that a Limiter asks for.
	checkpointPause = time.Second
	// measureInterval is the time after which a disk that has grown raises the limits.
	measureInterval = time.Minute
)

// sizeLimit returns the limit of a topic, given the size of the other compacted topics. A configured
// limit above their common share raises that share, but all topics together still get it only once.
// An unknown disk has the size 0.
func sizeLimit(configured, disk, others int64) int64 {
	if disk < leastShare {
		return cmp.Or(configured, math.MaxInt64)
	}
	left := max(configured, disk/totalShare) - others
	fromReserve := min(disk/leastShare, min(left, 0)+disk/reserveShare)
	return min(cmp.Or(configured, disk/topicShare), max(left, fromReserve, 1))
}

// Limiter refuses the sends that would grow a compacted topic beyond its limit.
//
// Only a checkpoint finds out which messages replace others, so the size of a topic is that of the
// last one. The Limiter asks for a checkpoint as soon as the messages since then could have reached
// the limit. A topic thus exceeds its limit only by what arrives until that checkpoint is complete.
type Limiter struct {
	config func() *conf.Broker
	state  *State
	// usage measures the disk of the store.
	usage func() (total, free int64, _ error)

	disk          atomic.Int64
	checkpointDue lifecycle.Signal
}

// NewLimiter returns the Limiter of a State, on the disk that usage measures.
func NewLimiter(config func() *conf.Broker, s *State, usage func() (total, free int64, _ error)) *Limiter {
	l := &Limiter{config: config, state: s, usage: usage, checkpointDue: lifecycle.NewSignal()}
	l.measure()
	return l
}

func (l *Limiter) measure() {
	if total, _, err := l.usage(); err == nil {
		l.disk.Store(total)
	}
}

// Run makes the checkpoints that Admit asks for, until ctx ends.
func (l *Limiter) Run(ctx context.Context, clk clock.Clock, checkpoint func() error) error {
	timer := clk.NewTicker(measureInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			l.measure()
		case <-l.checkpointDue:
			_ = checkpoint() // The store repeats a checkpoint that fails, and reports it.
			clock.Sleep(ctx, clk, checkpointPause)
		}
	}
}

// Use returns the size of a topic as of the last checkpoint, and its limit.
func (l *Limiter) Use(name string) (size, limit int64) {
	size, total := l.state.sizes(name)
	return size, sizeLimit(l.config().CompactionMaxTopicBytes, l.disk.Load(), total-size)
}

// Admit implements kind.Service.Admit.
func (l *Limiter) Admit(m *kind.Send) error {
	if !rocketmq.IsCompacted(m.Topic.Attributes) {
		return nil
	}
	if err := checkMessage(m); err != nil {
		return err
	}
	size, limit := l.Use(m.Topic.TopicName)
	if unsaved := l.state.unsaved.Load(); unsaved > 0 && size+unsaved >= limit {
		l.checkpointDue.Send()
	}
	deletes := len(m.Body) == 0 || string(m.Lookup(rocketmq.PropCompactionDelete)) == "true"
	switch {
	case size < limit, deletes && len(m.Body) <= smallMarker:
		return nil
	case !m.MayBlock:
		return brokerapi.ErrWouldBlock
	}
	fits, err := l.state.replacesAsMuch(m)
	if fits || errors.Is(err, tablefile.ErrDamaged) { // A new value mends a damaged one.
		return nil
	} else if err != nil {
		return err
	}
	return code.New(code.ServiceNotAvailable, "%scompacted topic %s has %d bytes, its limit is %d; "+
		"delete keys, or raise compactionMaxTopicBytes", rocketmq.QuotaMarker, m.Topic.TopicName, size, limit)
}

// replacesAsMuch reports whether the key of a message has a survivor that is at least as large. The
// two parts are compared separately, because the broker has added properties to the survivor.
func (s *State) replacesAsMuch(m *kind.Send) (fits bool, err error) {
	t, _ := s.lookup(m.Topic.TopicName)
	err = s.file.view(func(tx tables) error {
		q := queueTables{tables: tx, queue: queueKey(t.id, m.QueueID)}
		offset, err := q.survivorOf(hashKey(rocketmq.CompactionKey(m.Props)))
		if err != nil || offset < 0 {
			return err
		}
		var old message.View
		slot := withOffset(q.queue, offset)
		if err := tx.recordOf(slot, tx.offsets.rows.Get(slot), &old); err != nil {
			return err
		}
		fits = len(m.Body) <= len(old.Body()) && len(m.Props) <= len(old.Properties())
		return nil
	})
	return fits, err
}

// sizes returns the size of a topic and that of all topics, as of the last checkpoint.
func (s *State) sizes(name string) (size, total int64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if t := s.topics[name]; t != nil {
		size = t.size
	}
	return size, s.size
}

// measureLocked derives the sizes from the statistics of the queues. The caller holds mu.
func (s *State) measureLocked() {
	s.size = 0
	for _, t := range s.topics {
		t.size = 0
		for _, q := range t.queues {
			t.size += q.Bytes + q.Survivors*rowBytes
		}
		s.size += t.size
	}
}
