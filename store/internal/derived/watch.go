package derived

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
)

// Missing returns the path of an open file of the state or of a projection that another program has removed
// or replaced, or "". The queues and the index are left out, because the next start rebuilds them.
func (d *Files) Missing() string {
	return cmp.Or(d.stateFiles.missing(d.stateFile), d.Projections.Missing())
}

// openedFiles holds the files that the state has opened. Two of them are open while a snapshot is installed.
type openedFiles struct {
	mu    sync.Mutex
	files []*os.File
}

// open is state.Options.OpenFile.
func (o *openedFiles) open(name string, flag int, perm os.FileMode) (*os.File, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	file, err := os.OpenFile(name, flag, perm)
	if err == nil {
		o.files = append(o.files, file)
	}
	return file, err
}

// missing returns path if it names none of the open files. It looks at the path last, so that an installation
// may rename and close files meanwhile.
func (o *openedFiles) missing(path string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var open []fs.FileInfo
	o.files = slices.DeleteFunc(o.files, func(file *os.File) bool {
		info, err := file.Stat()
		if err == nil {
			open = append(open, info)
		}
		return errors.Is(err, fs.ErrClosed)
	})
	named, err := os.Stat(path)
	isNamed := func(info fs.FileInfo) bool { return os.SameFile(info, named) }
	replaced := err == nil && !slices.ContainsFunc(open, isNamed)
	displaced := replaced || errors.Is(err, fs.ErrNotExist)
	if len(open) > 0 && displaced {
		return path
	}
	return ""
}
