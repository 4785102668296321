package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// spoolFile is the name of the spool in the store's folder. It exists only while a record waits.
const spoolFile = "castor.history"

// Spool keeps the records that the log does not have yet, also through a restart. It holds as much as the history
// does. It is safe for concurrent use.
type Spool struct {
	fs   vfs.FS
	path string

	mu   longlock.Mutex // It is held while the file is written.
	list []*waiting     // The oldest comes first.
}

// waiting is a record in the spool.
type waiting struct {
	Record
	bytes int
	// isIntent is set while its request runs. After a restart it is a record like any other.
	isIntent bool
	// stored is told when the log has the record.
	stored chan error
}

func newWaiting(caller string, entries []*Entry, isIntent bool) (list []*waiting) {
	for _, e := range entries {
		r := Record{caller, e.clone()} // Its texts may be parts of the request.
		list = append(list, &waiting{r, weight(e.encode()), isIntent, make(chan error, 1)})
	}
	return list
}

// OpenSpool reads the spool of the store in dir. With an error it returns an empty spool, which can be used.
func OpenSpool(fsys vfs.FS, dir string) (*Spool, error) {
	s := &Spool{fs: fsys, path: filepath.Join(dir, spoolFile)}
	text, err := fsys.ReadFile(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	var records []Record
	if err == nil {
		err = json.Unmarshal(text, &records)
	}
	if err != nil {
		return s, fmt.Errorf("read %s: %w", s.path, err)
	}
	for _, r := range records {
		if r.Entry != nil {
			s.list = append(s.list, newWaiting(r.Caller, []*Entry{r.Entry}, false)...)
		}
	}
	return s, nil
}

// replace removes some records, adds others, and writes the file. It returns how many of the oldest have given way.
// After an error the records still wait in memory.
func (s *Spool) replace(old, next []*waiting) (dropped int, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isOld := make(map[*waiting]bool, len(old))
	for _, w := range old {
		isOld[w] = true
	}
	s.list = append(slices.DeleteFunc(s.list, func(w *waiting) bool { return isOld[w] }), next...)
	bytes := 0
	for i, w := range slices.Backward(s.list) {
		bytes += w.bytes
		if bytes > MaxBytes {
			dropped = i + 1
			break
		}
	}
	s.list = slices.Delete(s.list, 0, dropped)
	return dropped, s.saveLocked()
}

func (s *Spool) saveLocked() error {
	if len(s.list) == 0 {
		err := s.fs.Remove(s.path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		return s.fs.SyncDir(filepath.Dir(s.path))
	}
	records := make([]Record, len(s.list))
	for i, w := range s.list {
		records[i] = w.Record
	}
	text, _ := json.Marshal(records) // It holds only texts and numbers.
	return s.fs.WriteFileAtomic(s.path, text)
}

// due returns the records that wait for a master.
func (s *Spool) due() []*waiting {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.list), func(w *waiting) bool { return w.isIntent })
}
