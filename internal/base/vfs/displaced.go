package vfs

import (
	"errors"
	"io/fs"
	"os"
)

// Displaced reports whether path names nothing, or another file than the open one. What is written to f
// is then lost when it is closed. It reports false if it cannot tell, as after an error of the disk.
func Displaced(fsys FS, path string, f File) bool {
	named, err := fsys.Stat(path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	switch file := unwrap(f).(type) {
	case *memFile:
		info, inMemory := named.(memInfo)
		return inMemory && info.ino != file.ino
	case *osFile:
		open, err := file.f.Stat()
		return err == nil && !os.SameFile(open, named)
	}
	return false
}
