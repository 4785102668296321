package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// checkName begins the last element of the key that Check writes.
const checkName = "castor-check-"

const checkContent = "Castor checks its access with this object. It can be deleted.\n"

// Check writes, reads, lists and deletes a small object under dir, which is empty or ends with a
// slash. Checks that may overlap need different ids, and a check removes what an interrupted one
// with the same id has left. It only reads a store of ReadOnly.
// A warning is a fault that does not keep the store from working yet.
func Check(ctx context.Context, s Store, dir, id string) (warning, err error) {
	if IsReadOnly(s) {
		return nil, checkReading(ctx, s, dir+checkName+id)
	}
	if d, ok := s.(folder); ok {
		dir = d.existingPart(dir)
	}
	key := dir + checkName + id
	// A read finds most faults soonest. The deletion comes before the write, so that nothing is
	// written that cannot be removed.
	if err := checkReading(ctx, s, key); err != nil {
		return nil, err
	}
	if err := s.Delete(ctx, key); err != nil {
		return nil, err
	}
	if err := s.Put(ctx, key, strings.NewReader(checkContent), int64(len(checkContent))); err != nil {
		return nil, err
	}
	if bucket, ok := s.(*s3); ok {
		err = bucket.checkParts(ctx, key)
	}
	if err == nil {
		err = checkStored(ctx, s, key)
	}
	cleanup, cancel := withGrace(ctx, abortTimeout)
	defer cancel()
	if deletion := s.Delete(cleanup, key); err == nil {
		err = deletion
	}
	if err != nil {
		return nil, err
	}
	if bucket, ok := s.(*s3); ok && bucket.keys.problem() != nil {
		return bucket.keys.problem(), nil
	}
	if err := s.AbortUploads(ctx, key, time.Time{}); err != nil {
		return fmt.Errorf("the parts of interrupted uploads cannot be removed: %w", err), nil
	}
	return nil, nil
}

// checkReading asks for an object that need not exist.
func checkReading(ctx context.Context, s Store, key string) error {
	_, err := readAll(ctx, s, key, 0)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrArchived) {
		return nil
	}
	return err
}

// checkParts writes the object again as segments are written, for which a bucket may want other rights.
func (s *s3) checkParts(ctx context.Context, key string) error {
	err := s.putParts(ctx, key, strings.NewReader(checkContent), int64(len(checkContent)))
	if u := s.resume(s.prefix + key); u != nil {
		s.abort(u)
	}
	return err
}

// withGrace returns a context that ends some time after ctx.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, func()) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	return longer, func() {
		stop()
		cancel()
	}
}

func checkStored(ctx context.Context, s Store, key string) error {
	data, err := readAll(ctx, s, key, len(checkContent))
	if err != nil {
		return err
	}
	if string(data) != checkContent {
		return fmt.Errorf("%s returns other bytes for %q than were written", s, key)
	}
	listed := false
	err = s.List(ctx, key, func(o Object) error {
		listed = listed || o.Key == key
		return nil
	})
	if err == nil && !listed {
		return fmt.Errorf("%s does not list %q after it was written; "+
			"omit the bucket from objectStoreEndpoint, and check objectStoreVirtualHost", s, key)
	}
	return err
}

func readAll(ctx context.Context, s Store, key string, n int) ([]byte, error) {
	body, err := s.Get(ctx, key, 0, int64(n))
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	return io.ReadAll(body)
}

// existingPart shortens dir to a directory that exists. A check that another user runs must not
// create one, because the broker could not write to it.
func (d folder) existingPart(dir string) string {
	for dir != "" {
		if _, err := os.Stat(filepath.Join(string(d), dir)); !errors.Is(err, os.ErrNotExist) {
			break
		}
		dir, _ = path.Split(strings.TrimSuffix(dir, "/"))
	}
	return dir
}
