package record

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity"
)

// MarkFile is the name of the identity.Mark in a broker's store.
const MarkFile = "castor.mark"

// Marks holds the copies of a broker's identity.Mark. It is safe for concurrent use.
type Marks struct {
	name   string
	inside string // The path of the mark in the store.
	writer *Writer
	doubt  atomic.Pointer[error]

	mu     sync.Mutex
	byPath map[string]identity.Mark
}

// OpenMarks reads the marks of the broker with a name, inside and outside its store. It passes over
// an empty path, and over a damaged file.
func OpenMarks(fsys vfs.FS, name, inside, outside string, clk clock.Clock, log *zap.Logger) *Marks {
	ms := &Marks{name: name, inside: inside, byPath: map[string]identity.Mark{}}
	for _, path := range []string{inside, outside} {
		if path == "" {
			continue
		}
		mark, err := Load[identity.Mark](fsys, path)
		if err != nil {
			log.Warn("a mark of this broker's store is unreadable, and is replaced", zap.Error(err))
		}
		ms.byPath[path] = mark
	}
	ms.writer = newWriter(clk, log, func() (err error) {
		all := ms.all()
		for _, path := range slices.Sorted(maps.Keys(all)) {
			err = errors.Join(err, Save(fsys, path, all[path]))
		}
		return err
	})
	return ms
}

func (ms *Marks) all() map[string]identity.Mark {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return maps.Clone(ms.byPath)
}

// Run stores the changes until ctx ends.
func (ms *Marks) Run(ctx context.Context) error { return ms.writer.Run(ctx) }

// Compare sets Doubt if a mark contradicts the history of the store, which must have a log.
func (ms *Marks) Compare(group uint64) {
	all := ms.all()
	var cause error
	var commands []string
	for _, path := range slices.Sorted(maps.Keys(all)) {
		claimed := group
		if path == ms.inside { // It has come with the store, so it is no witness of the history.
			claimed = identity.Unknown
		}
		if err := all[path].Check(ms.name, claimed); err != nil {
			cause = err
			commands = append(commands, fmt.Sprint(cmdline.Build("rm %s", path)))
		}
	}
	if cause != nil {
		ms.doubt.Store(new(fmt.Errorf("this store holds the log of another group: %w; correct storePathRootDir, "+
			"or to keep this store, run %s and restart", cause, strings.Join(commands, " && "))))
	}
}

// Doubt returns why the store seems to be another group's, or nil. It does not allocate.
func (ms *Marks) Doubt() error {
	if err := ms.doubt.Load(); err != nil {
		return *err
	}
	return nil
}

// Settle ends the doubt, because the broker group itself has judged the store.
func (ms *Marks) Settle() { ms.doubt.Store(nil) }

// AreInStore reports whether the store has been a replica's.
func (ms *Marks) AreInStore() bool { return ms.all()[ms.inside].Name != "" }

// Hold records that the broker rightly holds a history. It does not wait for the disk.
func (ms *Marks) Hold(group uint64) {
	if group == identity.Unknown {
		return
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for path, mark := range ms.byPath {
		if next, changed := mark.With(ms.name, group); changed {
			ms.byPath[path] = next
			ms.writer.Changed()
		}
	}
}

// Flush returns when the files have all changes. If it fails, Run repeats the write.
func (ms *Marks) Flush() error { return ms.writer.Flush() }
