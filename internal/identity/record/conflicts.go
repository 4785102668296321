package record

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity"
)

// ConflictsFile is the name of a Conflicts in the folder of a broker or a controller.
const ConflictsFile = "castor.conflicts"

type conflictsContent struct {
	Conflicts identity.Conflicts `json:"conflicts"`
}

// Conflicts holds the conflicts of one server until an operator dismisses them. It is safe for concurrent use.
type Conflicts struct {
	clock  clock.Clock
	log    *zap.Logger
	writer *Writer

	mu   sync.Mutex
	list identity.Conflicts
}

// OpenConflicts reads a list. An unreadable file may have held a conflict, so it counts as one.
func OpenConflicts(fsys vfs.FS, path string, clk clock.Clock, log *zap.Logger) *Conflicts {
	b := &Conflicts{clock: clk, log: log}
	b.writer = NewWriter(fsys, path, clk, log, func() any { return conflictsContent{b.List()} })
	content, err := Load[conflictsContent](fsys, path)
	if _, absent := fsys.Stat(path); err != nil && absent == nil {
		log.Error("the record of second histories is unreadable; its alert stays until it is dismissed", zap.Error(err))
		content.Conflicts = identity.Conflicts{{Kind: identity.SecondHistory, Name: "unknown", SinceMs: clk.NowMs()}}
	}
	for _, c := range content.Conflicts {
		b.list, _ = b.list.With(c)
	}
	return b
}

// Run stores new conflicts until ctx ends.
func (cs *Conflicts) Run(ctx context.Context) error { return cs.writer.Run(ctx) }

// Add records a conflict. It does not wait for the disk.
func (cs *Conflicts) Add(c identity.Conflict) {
	c.SinceMs = cs.clock.NowMs()
	cs.mu.Lock()
	next, changed := cs.list.With(c)
	cs.list = next
	cs.mu.Unlock()
	if changed {
		cs.writer.Changed()
		cs.log.Error("this server has met a second history or a twin replica; see docs/operate/recovery.md",
			zap.String("kind", string(c.Kind)), zap.Stringer("other", c))
	}
}

// List returns the conflicts.
func (cs *Conflicts) List() identity.Conflicts {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.list
}

// Export passes one series of a gauge to add for each conflict of a kind.
func (cs *Conflicts) Export(kind identity.Kind, add func(value float64, labels ...string)) {
	for _, c := range cs.List().Of(kind) {
		add(1, c.String())
	}
}

// Dismiss forgets the conflicts, and returns them as the answer to DISMISS_CONFLICTS. It blocks.
func (cs *Conflicts) Dismiss() ([]byte, error) {
	cs.mu.Lock()
	dismissed := cs.list
	cs.list = nil
	cs.mu.Unlock()
	for _, c := range dismissed {
		cs.writer.Changed()
		cs.log.Warn("an operator has dismissed a conflict",
			zap.String("kind", string(c.Kind)), zap.Stringer("other", c))
	}
	if err := cs.writer.Flush(); err != nil {
		return nil, fmt.Errorf("the conflicts are dismissed, but may return at the next start: %w", err)
	}
	return json.Marshal(dismissed)
}
