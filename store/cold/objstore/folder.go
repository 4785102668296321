package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	// An unfinished Put of dir/name is the file dir/.upload-<start in Unix ns>-<random>-name.
	uploadPrefix = ".upload-"

	copyBytes = 1 << 20
	// syncBytes bounds the dirty pages of a Put, which would delay other syncs on the machine.
	syncBytes = 16 * copyBytes
)

// folder keeps each object in a file. Several processes may share it. Every call opens the folder
// again, so that it notices a mount or an unmount.
type folder string

func (d folder) String() string { return string(d) }

// with calls f with the opened folder, which confines all paths, including symbolic links.
func (d folder) with(ctx context.Context, f func(*os.Root) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	root, err := os.OpenRoot(string(d))
	if err != nil {
		return fmt.Errorf("the folder must exist and be mounted: %w", err)
	}
	defer func() { _ = root.Close() }()
	return f(root)
}

func (d folder) Put(ctx context.Context, key string, r io.ReaderAt, size int64) (err error) {
	if err := CheckRange(key, 0, size); err != nil {
		return err
	}
	defer annotate(&err, "put", d, key)
	return d.with(ctx, func(root *os.Root) error {
		// Objects hold all that the log does. Those of a folder that its group may write are shared
		// with that group, for replicas that run as different users.
		dirPerm := os.FileMode(0o700)
		filePerm := os.FileMode(0o600)
		if info, err := root.Stat("."); err == nil && info.Mode()&0o020 != 0 {
			dirPerm = 0o770
			filePerm = 0o660
		}
		if err := root.MkdirAll(path.Dir(key), dirPerm); err != nil {
			return err
		}
		dir, name := path.Split(key)
		temp := fmt.Sprintf("%s%s%d-%08x-%s", dir, uploadPrefix, time.Now().UnixNano(), rand.Uint32(), name)
		f, err := root.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filePerm)
		if err != nil {
			return err
		}
		if err = errors.Join(copyAndSync(ctx, f, r, size), f.Close(), ctx.Err()); err == nil {
			err = root.Rename(temp, key)
		}
		if err != nil {
			_ = root.Remove(temp) // AbortUploads tries again.
			return err
		}
		return syncParents(root, key)
	})
}

func copyAndSync(ctx context.Context, f *os.File, r io.ReaderAt, size int64) error {
	buf := make([]byte, min(size, copyBytes))
	for offset := int64(0); offset < size; offset += copyBytes {
		if err := ctx.Err(); err != nil {
			return err
		}
		if offset > 0 && offset%syncBytes == 0 {
			if err := f.Sync(); err != nil {
				return err
			}
		}
		chunk := buf[:min(copyBytes, size-offset)]
		if err := readSource(r, chunk, offset); err != nil {
			return err
		}
		if _, err := f.Write(chunk); err != nil {
			return err
		}
	}
	return f.Sync()
}

func syncParents(root *os.Root, name string) error {
	for name != "." {
		name = path.Dir(name)
		dir, err := root.Open(name)
		if err != nil {
			return err
		}
		if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (d folder) Get(ctx context.Context, key string, offset, n int64) (r io.ReadCloser, err error) {
	if err := CheckRange(key, offset, n); err != nil {
		return nil, err
	}
	defer annotate(&err, "get", d, key)
	err = d.with(ctx, func(root *os.Root) error {
		f, err := root.Open(key)
		if errors.Is(err, fs.ErrNotExist) {
			return ErrNotFound
		}
		if err == nil {
			evict := vfs.BypassPageCache(f, offset, n)
			r = &exactReader{fileRange{f, ctx, io.NewSectionReader(f, offset, n), evict}, n}
		}
		return err
	})
	return r, err
}

// fileRange reads a part of a file until its context ends.
type fileRange struct {
	file    *os.File
	ctx     context.Context
	section *io.SectionReader
	evict   func()
}

func (r fileRange) Close() error {
	r.evict()
	return r.file.Close()
}

func (r fileRange) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.section.Read(p)
}

func (d folder) Delete(ctx context.Context, key string) (err error) {
	if err := CheckKey(key); err != nil {
		return err
	}
	defer annotate(&err, "delete", d, key)
	return d.with(ctx, func(root *os.Root) error {
		if err := root.Remove(key); err != nil {
			return ignoreMissing(err)
		}
		return syncParents(root, key)
	})
}

func (d folder) List(ctx context.Context, prefix string, f func(Object) error) (err error) {
	defer annotate(&err, "list", d, prefix)
	return d.walk(ctx, prefix, func(root *os.Root, key string) error {
		if !strings.HasPrefix(key, prefix) || CheckKey(key) != nil {
			return nil
		}
		info, err := root.Lstat(key)
		if err != nil {
			return ignoreMissing(err)
		}
		return f(Object{Key: key, Size: info.Size(), Modified: info.ModTime()})
	})
}

func (d folder) AbortUploads(ctx context.Context, prefix string, before time.Time) (err error) {
	defer annotate(&err, "abort uploads of", d, prefix)
	return d.walk(ctx, prefix, func(root *os.Root, file string) error {
		dir, name := path.Split(file)
		rest, ok := strings.CutPrefix(name, uploadPrefix)
		fields := strings.SplitN(rest, "-", 3)
		if !ok || len(fields) != 3 || !strings.HasPrefix(dir+fields[2], prefix) {
			return nil
		}
		if start, err := strconv.ParseInt(fields[0], 10, 64); err == nil && time.Unix(0, start).Before(before) {
			return ignoreMissing(root.Remove(file))
		}
		return nil
	})
}

// walk calls f for the regular files of every directory that can hold keys with the prefix.
func (d folder) walk(ctx context.Context, prefix string, f func(*os.Root, string) error) error {
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	start := path.Dir(prefix)
	mayHoldKeys := func(dir string) bool { return strings.HasPrefix(dir, prefix) && CheckKey(dir) == nil }
	return d.with(ctx, func(root *os.Root) error {
		return fs.WalkDir(root.FS(), start, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return ignoreMissing(err)
			case ctx.Err() != nil:
				return ctx.Err()
			case entry.IsDir() && name != start && !mayHoldKeys(name):
				return fs.SkipDir
			case entry.Type().IsRegular():
				return f(root, name)
			}
			return nil
		})
	})
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
