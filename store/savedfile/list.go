// Package savedfile saves the messages at the end of a log that its broker group has left behind, and keeps the list
// of those files. castor site rejoin saves them for a fenced host, and a replica does so itself after an accepted loss.
//
// The list lies in the store's folder, and outlasts the emptying of the store. A writer adds its files wherever they
// are. A broker also adds those that it finds in the store's folder, and in the one above, where 0.7.0 has left them.
//
// # Invariants
//
//   - A file waits until an operator settles it, also if it is deleted, moved or shortened.
//   - Only a regular file that waits, and has the name of a saved file, can be read through a List.
//   - A settled file stays on the disk, and in the list for as long as it does.
package savedfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// ListFile is the name of the list.
	ListFile = "castor.saved"
	// Saved and Undecided begin the names of the two kinds of file.
	Saved, Undecided = "saved", "undecided"

	refreshInterval = 30 * time.Second
	pageBytes       = 1 << 20
)

var fileName = regexp.MustCompile(`^(saved|undecided)-\d{8}T\d{6}Z\.jsonl$`)

// Name returns the name of a file of a kind.
func Name(kind string, now time.Time) string {
	return kind + now.UTC().Format("-20060102T150405Z.jsonl")
}

// IsName reports whether a name is that of a saved file.
func IsName(name string) bool { return fileName.MatchString(name) }

type entry struct {
	Path     string `json:"path"`
	Messages int64  `json:"messages"` // It is 0 until the file has been read.
	Bytes    int64  `json:"bytes"`
	Settled  bool   `json:"settled,omitempty"`
	// Failure says why the file was never written.
	Failure string `json:"failure,omitempty"`
}

type content struct {
	Files []entry `json:"files"`
}

// List is the list of one store. It is safe for concurrent use. Only Waiting does not block.
type List struct {
	fs           vfs.FS
	path, folder string // The latter is the one above the store.
	waiting      atomic.Pointer[[]adminext.SavedFile]

	mu      longlock.Mutex
	entries []entry
	stored  []entry // What the disk has.
}

// Open reads the list of the store in a folder. An unreadable list may have named files, so it waits in their place.
func Open(fsys vfs.FS, root string) *List {
	root, _ = filepath.Abs(root) // Without a working directory, the store cannot be opened either.
	b := &List{fs: fsys, path: filepath.Join(root, ListFile), folder: filepath.Dir(root)}
	loaded, err := record.Load[content](fsys, b.path)
	b.stored = loaded.Files
	b.entries = slices.Clone(loaded.Files)
	if _, absent := fsys.Stat(b.path); err != nil && absent == nil {
		b.entries = []entry{{Path: b.path}}
		b.stored = []entry{{}} // It differs from every list.
	}
	b.publish(nil)
	return b
}

// Waiting returns the files that are not settled, as of the last Refresh.
func (l *List) Waiting() []adminext.SavedFile { return *l.waiting.Load() }

// Messages counts the messages that wait. A file that could never be read counts as one.
func (l *List) Messages() (n int64) {
	for _, f := range l.Waiting() {
		n += max(f.Messages, 1)
	}
	return n
}

// Run refreshes the list until ctx ends.
func (l *List) Run(ctx context.Context, clk clock.Clock, log *zap.Logger) error {
	refresh := func() {
		if err := l.Refresh(); err != nil {
			log.Warn("the list of saved files cannot be stored, and is kept in memory", zap.Error(err))
		}
	}
	refresh()
	for range lifecycle.Ticks(ctx, clk, refreshInterval, nil) {
		refresh()
	}
	return nil
}

// Refresh adds the given files and those in and above the store, checks all, and stores the list.
func (l *List) Refresh(paths ...string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lookLocked(paths)
	return l.saveLocked(l.entries)
}

// NoteFailure makes a file wait that could not be written, so that the loss of its messages is not silent.
func (l *List) NoteFailure(path string, cause error) error {
	l.mu.Lock()
	// The name stays free for a later attempt.
	l.entries = append(l.entries, entry{Path: path + ".failed", Failure: cause.Error()})
	l.mu.Unlock()
	return l.Refresh()
}

// Look returns the files that wait now. It stores nothing, so a tool can call it while the broker runs.
func (l *List) Look() []adminext.SavedFile {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lookLocked(nil)
	return l.Waiting()
}

func (l *List) lookLocked(paths []string) {
	for _, folder := range []string{l.folder, filepath.Dir(l.path)} {
		found, _ := l.fs.ReadDir(folder) // A broker need not be allowed to list the first.
		for _, f := range found {
			if IsName(f.Name()) && f.Type().IsRegular() {
				paths = append(paths, filepath.Join(folder, f.Name()))
			}
		}
	}
	for _, path := range paths {
		if !slices.ContainsFunc(l.entries, func(e entry) bool { return e.Path == path }) {
			l.entries = append(l.entries, entry{Path: path})
		}
	}
	l.entries = slices.DeleteFunc(l.entries, func(e entry) bool {
		_, err := l.fs.Stat(e.Path)
		return e.Settled && errors.Is(err, fs.ErrNotExist)
	})
	troubles := map[string]error{}
	for i := range l.entries {
		if e := &l.entries[i]; !e.Settled {
			troubles[e.Path] = l.examine(e)
		}
	}
	l.publish(troubles)
}

func (l *List) publish(troubles map[string]error) {
	list := []adminext.SavedFile{}
	for _, e := range l.entries {
		f := adminext.SavedFile{
			Path: e.Path, Messages: e.Messages, Undecided: strings.HasPrefix(filepath.Base(e.Path), Undecided),
		}
		if err := troubles[e.Path]; err != nil {
			f.Trouble = err.Error()
		}
		if !e.Settled {
			list = append(list, f)
		}
	}
	l.waiting.Store(&list)
}

func (l *List) saveLocked(entries []entry) error {
	if slices.Equal(entries, l.stored) {
		return nil
	}
	if err := record.Save(l.fs, l.path, content{entries}); err != nil {
		return err
	}
	l.stored = slices.Clone(entries)
	return nil
}

// examine counts the lines of a new file, and says why a file does not have all its messages.
func (l *List) examine(e *entry) error {
	if e.Failure != "" {
		return fmt.Errorf("its messages were dropped without being saved: %s", e.Failure)
	}
	f, err := l.open(e.Path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // It was only read.
	size, err := f.Size()
	switch {
	case err != nil:
		return err
	case size < e.Bytes:
		return fmt.Errorf("it has been shortened from %d to %d bytes", e.Bytes, size)
	case size == e.Bytes:
		return nil
	}
	var lines int64
	page := make([]byte, min(size, pageBytes))
	for at := int64(0); at < size; at += pageBytes {
		n, err := f.ReadAt(page, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		lines += int64(bytes.Count(page[:n], []byte("\n")))
	}
	e.Messages = lines
	e.Bytes = size
	return nil
}

// open follows no link, so that nobody can have a broker serve another file.
func (l *List) open(path string) (vfs.File, error) {
	if !fileName.MatchString(filepath.Base(path)) {
		return nil, errors.New("the list of saved files was damaged, and may have named files in other folders")
	}
	siblings, err := l.fs.ReadDir(filepath.Dir(path))
	isIt := func(f fs.DirEntry) bool { return f.Name() == filepath.Base(path) && f.Type().IsRegular() }
	if err == nil && !slices.ContainsFunc(siblings, isIt) {
		err = fs.ErrNotExist
	}
	var f vfs.File
	if err == nil {
		f, err = l.fs.Open(path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errors.New("it has been deleted or moved, or its folder is hidden from the broker")
	case errors.Is(err, fs.ErrPermission):
		return nil, errors.New("the broker's user may not open it; castor site rejoin as root gives it to that user")
	}
	return f, err
}

// Read returns the next bytes of a file that waits, and none at its end.
func (l *List) Read(path string, position int64) ([]byte, error) {
	if !slices.ContainsFunc(l.Waiting(), func(f adminext.SavedFile) bool { return f.Path == path }) || position < 0 {
		return nil, errors.New("no saved file waits at this path and position")
	}
	f, err := l.open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // It was only read.
	page := make([]byte, pageBytes)
	n, err := f.ReadAt(page, position)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return page[:n], err
}

// Settle ends the wait of some files, durably. It ignores other paths, so it can be repeated.
func (l *List) Settle(paths []string) error {
	l.mu.Lock()
	next := slices.Clone(l.entries)
	for i, e := range next {
		next[i].Settled = e.Settled || slices.Contains(paths, e.Path)
	}
	next = slices.DeleteFunc(next, func(e entry) bool { return e.Settled && e.Path == l.path })
	err := l.saveLocked(next)
	if err == nil {
		l.entries = next
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.Refresh()
}
