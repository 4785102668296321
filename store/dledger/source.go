package dledger

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// segment is a file that is named by the offset of its first byte.
type segment struct {
	path       string
	base, size int64
}

// listSegments returns the segments in the existing ones of dirs, in order.
func listSegments(dirs ...string) (list []segment, err error) {
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			base, err := strconv.ParseUint(e.Name(), 10, 62)
			if err != nil || len(e.Name()) != 20 {
				continue
			}
			path := filepath.Join(dir, e.Name())
			info, err := os.Stat(path)
			if err != nil {
				return nil, err
			}
			if info.Size() > 0 {
				list = append(list, segment{path, int64(base), info.Size()})
			}
		}
	}
	slices.SortFunc(list, func(a, b segment) int { return cmp.Compare(a.base, b.base) })
	return list, nil
}

// source describes the old store.
type source struct {
	segments       []segment
	divide         int64 // The log below this offset was written before DLedger was enabled.
	committedIndex int64 // From DLedger's checkpoint; -1 if there is none.
	queues         map[queueKey]queueEnd
	dispatched     int64 // The end of the last record that a consume queue refers to.
}

func readSource(o Options) (*source, error) {
	members := memberDirs(vfs.OS{}, o.Root)
	if own := filepath.Join(o.Root, "dledger-"+o.SelfID); slices.Contains(members, own) {
		members = []string{own}
	}
	if len(members) != 1 {
		return nil, fmt.Errorf("%s has %d folders dledger-ID with a log; want one, or that of dLegerSelfId",
			o.Root, len(members))
	}
	if len(o.DataDirs) == 0 {
		o.DataDirs = []string{filepath.Join(members[0], "data")}
	}
	data, dataErr := listSegments(o.DataDirs...)
	older, olderErr := listSegments(o.CommitLogDirs...)
	if err := errors.Join(dataErr, olderErr); err != nil {
		return nil, err
	}
	if len(data) == 0 {
		return nil, fmt.Errorf("there is no log in %q; check storePathDLedgerCommitLog", o.DataDirs)
	}
	s := &source{divide: data[0].base}
	s.segments = append(slices.DeleteFunc(older, func(f segment) bool { return f.base >= s.divide }), data...)
	for i, next := range s.segments[1:] {
		if f := s.segments[i]; f.base+f.size != next.base {
			return nil, fmt.Errorf("%w: %s does not end where %s begins", errDamaged, f.path, next.path)
		}
	}
	var err error
	s.committedIndex, err = readCheckpoint(filepath.Join(members[0], "checkpoint"))
	if err != nil {
		return nil, err
	}
	s.queues, err = readQueues(filepath.Join(o.Root, "consumequeue"))
	for _, q := range s.queues {
		s.dispatched = max(s.dispatched, q.last.Phy+int64(q.last.Size))
	}
	return s, err
}

// end returns the offset after the last segment.
func (s *source) end() int64 {
	last := s.segments[len(s.segments)-1]
	return last.base + last.size
}

// readCheckpoint returns the committed index, or -1 if no checkpoint was written yet.
func readCheckpoint(path string) (int64, error) {
	for _, name := range []string{path, path + ".bak"} {
		text, err := os.ReadFile(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		if len(text) == 0 {
			continue
		}
		properties, _ := conf.ParseProperties(text)
		for _, p := range properties {
			index, err := strconv.ParseInt(strings.TrimSpace(p.Value), 10, 64)
			if p.Key == "committedIndex" && err == nil {
				return index, nil
			}
		}
		return 0, fmt.Errorf("%s has no valid committedIndex", name)
	}
	return -1, nil
}

// lockSource takes a read lock, which excludes a Java broker and changes no file.
func lockSource(root string) (unlock func(), err error) {
	f, err := os.Open(filepath.Join(root, "lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Len: 1}); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is in use; stop its broker first: %w", root, err), f.Close())
	}
	return func() { _ = f.Close() }, nil
}
