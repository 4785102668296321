package grace

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/state"
)

// Time is how long a change waits before it deletes unread messages.
const Time = 10 * time.Minute

const sweepInterval = 10 * time.Second

// Change records the value that a command has replaced.
type Change struct {
	// Name is that of a setting if Topic is empty, and otherwise that of an attribute or keptOffsetsName.
	Name   string `json:"name"`
	Topic  string `json:"topic,omitempty"`
	Former string `json:"former"`
	// UntilMs is the deadline by clock.ExpiryMs, so that a step of the clock does not bring it forward.
	UntilMs int64 `json:"untilMs"`
}

// row returns the row of the state, whose name no other change of the topic has.
func (c Change) row() state.Change {
	data, _ := json.Marshal(c) // It holds only texts and a number.
	return state.GracePut(fmt.Sprintf("%d-%08x", c.UntilMs, crc32.ChecksumIEEE(data)), c.Topic, string(data))
}

// Service holds the changes. It is safe for concurrent use.
type Service struct {
	// Settings returns the present settings.
	Settings func() *conf.Broker
	Tables   *state.Tables
	Journal  *journal.Journal
	Clock    clock.Clock
	Log      *zap.Logger
	FS       vfs.FS
	Dir      string

	mu    longlock.Mutex
	local file
	// isDirty means that local differs from the file.
	isDirty bool
	// own is a copy of local.Changes, whose readers do not wait for the disk.
	own atomic.Pointer[[]Change]
}

// Waits reports whether the deadline of a change is still to come.
func (s *Service) Waits(c Change) bool { return clock.ExpiryMs(s.Clock) < c.UntilMs }

// Deadline returns the time at which a change comes into force.
func (s *Service) Deadline(c Change) time.Time {
	lag := time.Duration(s.Clock.NowMs()-clock.ExpiryMs(s.Clock)) * time.Millisecond
	return time.UnixMilli(c.UntilMs).Add(lag.Round(time.Second))
}

// Changes returns all changes. Of those with the same former value, it returns only the latest.
func (s *Service) Changes() []Change {
	list := slices.Clone(*s.own.Load())
	for _, row := range s.Tables.Graces() {
		list = append(list, decode(row))
	}
	bySubject := func(x, y Change) int {
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Name, y.Name), cmp.Compare(x.Former, y.Former))
	}
	slices.SortFunc(list, func(x, y Change) int { return cmp.Or(bySubject(x, y), cmp.Compare(y.UntilMs, x.UntilMs)) })
	return slices.CompactFunc(list, func(x, y Change) bool { return bySubject(x, y) == 0 })
}

// Waiting returns the Changes whose deadline is still to come.
func (s *Service) Waiting() []Change {
	return slices.DeleteFunc(s.Changes(), func(c Change) bool { return !s.Waits(c) })
}

func decode(row state.Change) (c Change) {
	_ = json.Unmarshal([]byte(row.Data), &c) // A malformed row has no deadline, and is swept.
	return c
}

func (s *Service) newChange(name, topic, former string) Change {
	return Change{name, topic, former, clock.ExpiryMs(s.Clock) + Time.Milliseconds()}
}

func (s *Service) usesLog() bool { return !s.Journal.Forked() }

// Run calls Sweep on every replica until ctx ends.
func (s *Service) Run(ctx context.Context, threatens func(Change) bool) error {
	for range lifecycle.Ticks(ctx, s.Clock, sweepInterval, nil) {
		s.Sweep(threatens)
	}
	return nil
}

// Sweep removes the changes that have ended, and repeats the writes that have failed. threatens reports
// whether a change has yet to delete unread messages, and may block.
func (s *Service) Sweep(threatens func(Change) bool) {
	lasting := slices.DeleteFunc(s.Changes(), func(c Change) bool { return s.Waits(c) || !threatens(c) })
	hasEnded := func(c Change) bool { // The margin spares a change whose deadline has passed just now.
		return c.UntilMs+sweepInterval.Milliseconds() < clock.ExpiryMs(s.Clock) && !slices.Contains(lasting, c)
	}
	s.mu.Lock()
	s.isDirty = s.isDirty || slices.ContainsFunc(s.local.Changes, hasEnded)
	s.local.Changes = slices.DeleteFunc(s.local.Changes, hasEnded)
	s.mu.Unlock()
	s.NoteSettings()
	for _, row := range s.Tables.Graces() {
		if hasEnded(decode(row)) {
			s.propose(state.GracePut(row.Group, row.Topic, ""))
		}
	}
}

func (s *Service) propose(row state.Change) {
	if s.usesLog() {
		_ = s.Journal.Accepting().Propose(nil, row) // The master's next sweep repeats it.
	}
}
