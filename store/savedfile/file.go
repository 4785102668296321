package savedfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// File is a saved file that is being written. It is created with its first line.
type File struct {
	Path string

	fs     vfs.FS
	file   vfs.File
	out    *bufio.Writer
	topics map[string]int
}

// Exists reports whether the file has a line.
func (f *File) Exists() bool { return f.file != nil }

func (f *File) add(topic string, line []byte) (err error) {
	if f.file == nil {
		f.file, err = f.fs.Create(f.Path + vfs.TempSuffix)
		if err != nil {
			return err
		}
		f.out = bufio.NewWriter(io.NewOffsetWriter(f.file, 0))
		f.topics = map[string]int{}
	}
	f.topics[topic]++
	_, err = f.out.Write(line)
	return err
}

func (f *File) close() error {
	if f.file == nil {
		return nil
	}
	return errors.Join(f.out.Flush(), f.file.SyncData(), f.file.Close())
}

// publish gives a complete file its name. A crash before that leaves none that could only be sent in part.
func (f *File) publish() error {
	if f.file == nil {
		return nil
	}
	return errors.Join(f.fs.Rename(f.Path+vfs.TempSuffix, f.Path), f.fs.SyncDir(filepath.Dir(f.Path)))
}

func (f *File) remove() {
	if f.file != nil {
		_ = errors.Join(f.fs.Remove(f.Path+vfs.TempSuffix), f.fs.Remove(f.Path)) // One of them is missing.
	}
}

// String returns the path, and the number of messages of each topic.
func (f *File) String() string {
	var counts []string
	for _, topic := range slices.Sorted(maps.Keys(f.topics)) {
		counts = append(counts, fmt.Sprintf("%d of %s", f.topics[topic], topic))
	}
	return fmt.Sprintf("%s: %s", f.Path, strings.Join(counts, ", "))
}
