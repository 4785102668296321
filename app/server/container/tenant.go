package container

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/mounts"
	"github.com/castor-mq/castor/app/server/voter"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting/code"
)

// The pause before a failed broker starts again doubles between these bounds.
const minRestartDelay, maxRestartDelay = time.Second, 30 * time.Second

var errRemoved = errors.New("removed")

// tenant is a broker of the container. It keeps its ports and paths until it has stopped.
type tenant struct {
	id     Identity
	spec   atomic.Pointer[Spec] // Replaced under Container.mu.
	broker atomic.Pointer[broker.Broker]
	cancel context.CancelCauseFunc
	done   chan struct{}
	err    error // Valid once done is closed.

	log    *zap.Logger
	opened chan<- error // If not nil, a request waits for the result of the first start.
}

func (t *tenant) serving() bool {
	b := t.broker.Load()
	return b != nil && b.Serving()
}

func (t *tenant) wait(ctx context.Context) error {
	select {
	case <-t.done:
	case <-ctx.Done():
	}
	select {
	case <-t.done:
		return t.err
	default:
		return fmt.Errorf("the broker %s has not stopped yet; check its disk", t.id)
	}
}

// start runs a broker in the background. If opened is not nil, it receives the result of the first
// start, and a broker that fails it is dropped.
func (c *Container) start(spec *Spec, opened chan<- error) error {
	ctx, cancel := context.WithCancelCause(c.group.Context())
	t := &tenant{id: spec.id, cancel: cancel, done: make(chan struct{}), opened: opened}
	if err := c.reserve(t, spec); err != nil {
		cancel(err)
		return err
	}
	go func() { // Not in c.group, whose Stop would wait for a hung disk without limit.
		defer close(t.done)
		defer cancel(nil)
		t.err = c.supervise(ctx, t)
		if t.opened != nil || errors.Is(context.Cause(ctx), errRemoved) {
			c.mu.Lock()
			c.tenants = slices.DeleteFunc(c.tenants, func(other *tenant) bool { return other == t })
			c.mu.Unlock()
		}
		if t.opened != nil {
			t.opened <- t.err
		}
	}()
	return nil
}

// reserve gives t the ports and paths of spec, unless another broker has one of them.
func (c *Container) reserve(t *tenant, spec *Spec) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, other := range c.tenants {
		if err := spec.conflict(other.spec.Load()); err != nil && other != t {
			return err
		}
	}
	if t.spec.Swap(spec) == nil {
		c.tenants = append(c.tenants, t)
	}
	return nil
}

// supervise runs a broker, and again after each failure, until ctx ends.
func (c *Container) supervise(ctx context.Context, t *tenant) error {
	var closeLog func()
	t.log, closeLog = c.opts.BrokerLog(t.id)
	defer closeLog()
	err := c.serve(ctx, t)
	for delay := minRestartDelay; ctx.Err() == nil && t.opened == nil; {
		t.log.Error("the broker has failed and will start again", zap.Error(err), zap.Stringer("after", delay))
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(delay):
		}
		began := time.Now()
		if err = c.reload(t); err == nil {
			err = c.serve(ctx, t)
		}
		if delay = min(2*delay, maxRestartDelay); time.Since(began) > maxRestartDelay {
			delay = minRestartDelay
		}
	}
	if err != nil {
		t.log.Error("the broker has failed and is not started again", zap.Error(err))
	}
	return err
}

// reload reads the broker's file again, because updateBrokerConfig writes to it.
func (c *Container) reload(t *tenant) error {
	spec, err := load(c.cfg.Load(), t.spec.Load().file, c.opts.Env)
	if err != nil {
		return err
	}
	if spec.id != t.id {
		return fmt.Errorf("the file %s now describes another broker, %s; use removeBroker and addBroker",
			spec.file, spec.id)
	}
	return c.reserve(t, spec)
}

func (c *Container) serve(ctx context.Context, t *tenant) error {
	cfg := t.spec.Load().Config
	if err := mounts.GuardBroker(cfg, t.log); err != nil {
		return err
	}
	member, err := voter.Start(cfg, c.opts.Clock, t.log)
	if err != nil {
		return err
	}
	defer member.Stop()
	b, err := broker.New(cfg, broker.Options{
		Log: t.log, FS: c.opts.FS, Clock: c.opts.Clock, MarkFile: mounts.MarkFile(cfg),
	})
	if err != nil {
		return err
	}
	member.AvoidLeading(b.Replaceable)
	t.broker.Store(b)
	defer t.broker.Store(nil)
	if t.opened != nil {
		t.opened <- nil
		t.opened = nil
	}
	announcer := lifecycle.New(ctx)
	announcer.Go("boot line", func(ctx context.Context) error {
		if b.AwaitStart(ctx) {
			c.opts.Started(t.id)
		}
		return nil
	})
	return errors.Join(b.Run(ctx), announcer.Stop())
}

// add returns when the broker has opened its store and its ports.
func (c *Container) add(ctx context.Context, spec *Spec) error {
	opened := make(chan error, 1)
	if err := c.start(spec, opened); err != nil {
		return err
	}
	select {
	case err := <-opened:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%s is still opening its store; see its log", spec.id)
	}
}

// remove returns when the broker has released its store and its ports.
func (c *Container) remove(ctx context.Context, id Identity) error {
	for _, t := range c.list() {
		if t.id == id {
			t.cancel(errRemoved)
			return t.wait(ctx)
		}
	}
	return code.New(code.BrokerNotExist, "Broker not exist")
}
