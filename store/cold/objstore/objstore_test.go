package objstore_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

func open(t *testing.T, c objstore.Config) objstore.Store {
	t.Helper()
	s, err := objstore.Open(c)
	check.NoError(t, err)
	if closer, ok := s.(io.Closer); ok {
		t.Cleanup(func() { check.NoError(t, closer.Close()) })
	}
	return s
}

// wantFailure requires that reading, writing, deleting and listing fail with the given text.
func wantFailure(t *testing.T, s objstore.Store, text string) {
	t.Helper()
	ctx := t.Context()
	_, err := objstoretest.Read(ctx, s, "dir/a", 0, 1)
	for i, err := range []error{
		err, s.Put(ctx, "dir/a", zeros{}, 4<<20), s.Delete(ctx, "dir/a"),
		s.List(ctx, "dir/", func(objstore.Object) error { return nil }),
	} {
		if err == nil || errors.Is(err, objstore.ErrNotFound) || !strings.Contains(err.Error(), text) {
			t.Errorf("call %d: got %v, want %q", i, err, text)
		}
	}
}

type zeros struct{}

func (zeros) ReadAt(p []byte, _ int64) (int, error) {
	clear(p)
	return len(p), nil
}

func TestFolder(t *testing.T) {
	objstoretest.Run(t, func(t *testing.T) objstore.Store { return open(t, objstore.Config{Location: t.TempDir()}) })
}

func TestMissingFolderIsAnOutage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cold")
	s := open(t, objstore.Config{Location: dir})
	wantFailure(t, s, "must exist")
	check.NoError(t, os.Mkdir(dir, 0o755))
	check.NoError(t, s.Put(t.Context(), "a", zeros{}, 1))
}

func TestLinksDoNotLeaveTheFolder(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	check.NoError(t, os.WriteFile(filepath.Join(outside, "a"), []byte("x"), 0o644))
	check.NoError(t, os.Symlink(outside, filepath.Join(dir, "dir")))
	wantFailure(t, open(t, objstore.Config{Location: dir}), "")
}

func TestMem(t *testing.T) {
	objstoretest.Run(t, func(*testing.T) objstore.Store { return objstoretest.NewMem() })
}

func TestMemFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := objstoretest.NewMem()
		m.Fail(objstoretest.All, errors.New("injected"))
		wantFailure(t, m, "injected")
		m.Hang(objstoretest.Put)
		done := make(chan error, 1)
		go func() { done <- m.Put(context.Background(), "a", zeros{}, 3) }()
		synctest.Wait()
		if len(done) != 0 || len(m.Keys()) != 0 || m.Calls(objstoretest.Put) != 2 {
			t.Error("Put is not blocked")
		}
		m.Heal()
		check.NoError(t, <-done)
		m.Corrupt(objstoretest.Get)
		if got, err := objstoretest.Read(t.Context(), m, "a", 0, 3); string(got) != "\x00\xff\x00" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestMemArchivedObject(t *testing.T) {
	m := objstoretest.NewMem()
	check.NoError(t, m.Put(t.Context(), "a", zeros{}, 1))
	for _, want := range []error{objstore.ErrArchived, nil} {
		m.SetArchived("a", want != nil)
		if _, err := objstoretest.Read(t.Context(), m, "a", 0, 1); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func FuzzCheckKey(f *testing.F) {
	for _, key := range []string{"a/b", "/a", "a/../../b", ".upload-1-2-a"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if objstore.CheckKey(key) == nil && (!filepath.IsLocal(key) || filepath.Clean(key) != key || key[0] == '.') {
			t.Errorf("accepted %q", key)
		}
	})
}
