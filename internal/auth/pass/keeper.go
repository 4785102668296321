package pass

import (
	"context"
	"path/filepath"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity/record"
)

// fileName is the file in the folder of a Keeper or Holder. The folder is its own, so that it can be private.
const fileName = "keys.json"

// Keeper decides whom a name server or controller takes for a member, and remembers it. Its methods are safe
// for concurrent use, and do not wait for the disk.
type Keeper struct {
	clock      clock.Clock
	log        *zap.Logger
	dir        string
	permissive bool
	writer     *record.Writer

	mu     sync.Mutex
	roll   roll
	stored memory // What the writer has been told to store.
}

// OpenKeeper reads the file in dir. A permissive keeper forgets it, and never closes.
func OpenKeeper(fsys vfs.FS, dir string, permissive bool, clk clock.Clock, log *zap.Logger) *Keeper {
	k := &Keeper{clock: clk, log: log, dir: dir, permissive: permissive}
	path := filepath.Join(dir, fileName)
	var err error
	k.stored, err = record.Load[memory](fsys, path)
	if err != nil {
		log.Error("cannot read who the members of the cluster are; this server is open until a broker tells it",
			zap.Error(err))
	}
	k.roll = k.stored.restore(clk.Now())
	if permissive {
		k.roll.closed = false
	}
	k.writer = record.NewWriter(fsys, path, clk, log, func() any {
		makePrivate(fsys, dir)
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.stored
	})
	return k
}

func makePrivate(fsys vfs.FS, dir string) {
	if fsys.MkdirAll(dir) == nil { // Otherwise the write fails too.
		vfs.Protect(fsys, dir)
	}
}

// Run writes the file until ctx ends.
func (k *Keeper) Run(ctx context.Context) error { return k.writer.Run(ctx) }

// Closed reports whether strangers are refused.
func (k *Keeper) Closed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.roll.closed
}

// Admits takes note of a request that only members may send, and reports whether to serve it. ofBroker is set
// for a request that a running broker repeats.
func (k *Keeper) Admits(p Pass, ofBroker bool, from string) bool {
	return k.change(from, func(r *roll) bool {
		if r.closed && !r.knows(p) {
			return false
		}
		isBrokerWithoutPass := ofBroker && p.Demand == ""
		if k.permissive || isBrokerWithoutPass {
			r.keepOpen(k.clock.Now())
		}
		r.hear(p, k.clock.Now())
		return true
	})
}

// Learn takes note of the pass in a request that a super user has signed.
func (k *Keeper) Learn(p Pass, from string) {
	k.change(from, func(r *roll) bool {
		r.hear(p, k.clock.Now())
		return true
	})
}

func (k *Keeper) change(from string, step func(*roll) bool) bool {
	k.mu.Lock()
	wasClosed := k.roll.closed
	result := step(&k.roll)
	isClosed := k.roll.closed
	if m := k.roll.memory(); !m.equal(k.stored) {
		k.stored = m
		k.writer.Changed()
	}
	k.mu.Unlock()
	switch {
	case isClosed && !wasClosed:
		k.log.Info("the brokers check users, so this server now refuses strangers",
			zap.String("peer", from), zap.String("folder", k.dir))
	case wasClosed && !isClosed:
		k.log.Warn("a broker of the cluster no longer requires membership, so this server serves strangers again",
			zap.String("peer", from))
	}
	return result
}

// Pass returns what a controller shows to the other controllers and to the brokers.
func (k *Keeper) Pass() Pass {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := Pass{Demand: Nothing, Learned: k.roll.list()}
	if k.roll.closed {
		p.Demand = Close
	}
	return p
}
