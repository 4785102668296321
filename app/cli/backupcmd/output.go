package backupcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// streamOutput writes a backup to standard output.
type streamOutput struct{ io.Writer }

// Commit implements backup.Destination.
func (streamOutput) Commit() error { return nil }

// fileOutput is a file that only its owner can read. It gets its name once it is complete.
type fileOutput struct {
	*os.File
	path string
}

func createOutput(path string) (*fileOutput, error) {
	if err := checkAbsent(path); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if err != nil {
		return nil, err
	}
	return &fileOutput{file, path}, nil
}

// Commit implements backup.Destination.
func (f *fileOutput) Commit() error {
	if err := errors.Join(f.Sync(), f.Close(), checkAbsent(f.path)); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), f.path); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(f.path))
}

// discard removes the file unless it was committed.
func (f *fileOutput) discard() { _, _ = f.Close(), os.Remove(f.Name()) }

func checkAbsent(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s already exists", path)
	}
	return nil
}
