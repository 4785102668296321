// Package removal records every deletion and hiding of confirmed data, with its reason.
//
// A broker group copies a removal as faithfully as a message, so an operator must be able to tell
// afterwards what has gone and why. Each path that removes data therefore tells the Ledger, and
// names one of four reasons. The Ledger logs the event data.removed, and its counts are the metric
// rocketmq_go_removals_total. Paths that drop single messages or history entries record only a
// sample.
//
// This package decides nothing. The rules for when a message may be deleted are in the comment of
// package broker/internal/retention/expiry. docs/internals/removal.md lists every path, and a test
// keeps that list complete.
package removal

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/internal/base/event"
)

// Reason says why data is removed.
type Reason string

const (
	// Command is a command that an operator has given to this cluster, on this or another broker group.
	Command Reason = "order"
	// Expiry is age by the time of the broker group.
	Expiry Reason = "expiry"
	// Space is the lack of disk space, or a stated limit.
	Space Reason = "space"
	// Damage means that no intact copy is left. The broker stops waiting for data that is already lost.
	Damage Reason = "damage"
)

// Count is the number of removals of one kind of data for one reason.
type Count struct {
	What   string
	Reason Reason
	N      int64
}

// Ledger logs and counts removals. It is safe for concurrent use. A nil Ledger records nothing.
type Ledger struct {
	log *zap.Logger

	mu     sync.Mutex
	counts map[Count]int64 // The keys have no N.
}

// NewLedger returns a ledger that writes to a log.
func NewLedger(log *zap.Logger) *Ledger { return &Ledger{log: log, counts: map[Count]int64{}} }

// Record notes a removal that has taken effect. what names the kind of data, and is one of a fixed
// set of texts, because it becomes the label of a metric. text is the sentence for the log. The entry
// has the event data.removed, unless one of the fields names another.
func (l *Ledger) Record(what string, why Reason, text string, fields ...zap.Field) {
	if l == nil {
		return
	}
	l.mu.Lock()
	l.counts[Count{What: what, Reason: why}]++
	l.mu.Unlock()
	var cause []zap.Field
	if !slices.ContainsFunc(fields, func(f zap.Field) bool { return f.Key == event.Key }) {
		cause = append(cause, event.DataRemoved.Field())
	}
	cause = append(cause, zap.String("what", what), zap.String("reason", string(why)))
	l.log.Log(why.level(), text, append(cause, fields...)...)
}

// level returns the level of the log entry. Nobody has asked for a removal for space or for damage.
func (r Reason) level() zapcore.Level {
	switch r {
	case Space:
		return zapcore.WarnLevel
	case Damage:
		return zapcore.ErrorLevel
	}
	return zapcore.InfoLevel
}

// Counts returns the removals so far, sorted by kind and reason.
func (l *Ledger) Counts() []Count {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := slices.Collect(maps.Keys(l.counts))
	for i, key := range counts {
		counts[i].N = l.counts[key]
	}
	slices.SortFunc(counts, func(a, b Count) int {
		return cmp.Or(cmp.Compare(a.What, b.What), cmp.Compare(a.Reason, b.Reason))
	})
	return counts
}
