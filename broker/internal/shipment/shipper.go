package shipment

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// retryInterval is the time for which an outbox rests after a failure. A broker group that does not
// answer would otherwise be asked without a pause.
const retryInterval = time.Second

// Shipper empties outboxes, each of which it knows by a name. It is safe for concurrent use.
//
// The messages of an outbox must arrive in order, so at most one attempt runs for a name. A broker
// group that is down must delay only its own outboxes, so each name fails and rests by itself.
type Shipper struct {
	clock    clock.Clock
	workers  sync.WaitGroup
	running  sync.Map // The names for which Start has a goroutine.
	failures sync.Map // By name, the failure of the last attempt.
}

type failure struct {
	err error
	at  time.Time
}

// NewShipper returns a shipper for one term.
func NewShipper(c clock.Clock) *Shipper { return &Shipper{clock: c} }

// Try makes one attempt. While the outbox rests, it returns the last failure instead.
func (s *Shipper) Try(name string, attempt func() error) error {
	if last, ok := s.failures.Load(name); ok && s.clock.Now().Sub(last.(failure).at) < retryInterval {
		return last.(failure).err
	}
	err := attempt()
	if err == nil {
		s.failures.Delete(name)
		return nil
	}
	err = fmt.Errorf("%s: %w", name, err)
	s.failures.Store(name, failure{err, s.clock.Now()})
	return err
}

// Start repeats an attempt in the background until it succeeds or ctx ends. It does nothing while
// an earlier call for the name is still doing so.
func (s *Shipper) Start(ctx context.Context, name string, attempt func() error) {
	if _, running := s.running.LoadOrStore(name, true); running {
		return
	}
	s.workers.Go(func() {
		defer s.running.Delete(name)
		for s.Try(name, attempt) != nil && clock.Sleep(ctx, s.clock, retryInterval) {
		}
	})
}

// Err returns the failures of all outboxes whose last attempt has failed.
func (s *Shipper) Err() (err error) {
	for _, last := range s.failures.Range {
		err = errors.Join(err, last.(failure).err)
	}
	return err
}

// Wait waits for the goroutines of Start.
func (s *Shipper) Wait() { s.workers.Wait() }
