package conf

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// Files is what EditFile needs of a file system; vfs.FS has it.
type Files interface {
	MkdirAll(path string) error
	ReadFile(path string) ([]byte, error)
	// WriteFileAtomic writes a temporary file, syncs it, renames it over path and syncs the directory.
	WriteFileAtomic(path string, data []byte) error
}

// EditFile sets keys of the properties file at path and leaves its other lines as they are, comments included. A missing
// file is made. A file that cannot be replaced, because it is a mount point or its folder is read-only, is
// overwritten if files is a vfs.FS. After any other error the old file is still there, whole.
// The file is saved without a byte order mark, so one in UTF-16 becomes UTF-8.
func EditFile(files Files, path string, changes map[string]string) error {
	text, err := textfile.ReadWith(files.ReadFile, path)
	if errors.Is(err, fs.ErrNotExist) {
		err = files.MkdirAll(filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("edit configuration: %w", err)
	}
	hadText := len(text) > 0
	text, err = EditProperties(text, changes)
	if err == nil && len(text) > maxText {
		err = fmt.Errorf("the properties file would be larger than %d bytes", maxText)
	}
	if err != nil {
		return fmt.Errorf("edit configuration %s: %w", path, err)
	}
	err = files.WriteFileAtomic(path, text)
	if fsys, ok := files.(vfs.FS); ok && hadText && (isReadOnly(err) || errors.Is(err, syscall.EBUSY)) {
		err = overwrite(fsys, path, text)
	}
	if err != nil {
		return fmt.Errorf("edit configuration: %w", err)
	}
	return nil
}

func isReadOnly(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// overwrite writes a file in place. A full disk fails it before the first byte has changed, and
// blank lines cover the rest of a longer file until that is cut off.
func overwrite(fsys vfs.FS, path string, text []byte) (err error) {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	vfs.Evict(f, 0) // The sync of an earlier edit may have failed.
	size, err := f.Size()
	if err != nil {
		return err
	}
	oldSize := int(size)
	blank := func(n int) []byte { return bytes.Repeat([]byte{'\n'}, max(n, 0)) }
	if _, err := f.WriteAt(blank(len(text)-oldSize), size); err != nil {
		return err
	}
	if _, err := f.WriteAt(slices.Concat(text, blank(oldSize-len(text))), 0); err != nil {
		return err
	}
	return errors.Join(f.Truncate(int64(len(text))), f.SyncData())
}
