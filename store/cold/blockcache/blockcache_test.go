package blockcache

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func mustGet(t *testing.T, c *Cache[string], key string, size int) {
	t.Helper()
	data, err := c.Get(t.Context(), key, func(context.Context) ([]byte, error) { return make([]byte, size), nil })
	if err != nil || len(data) != size {
		t.Errorf("Get(%q) = %d bytes, %v; want %d", key, len(data), err, size)
	}
}

func wantStats(t *testing.T, c *Cache[string], want Stats) {
	t.Helper()
	if got := c.Stats(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEvictsLeastRecentlyUsed(t *testing.T) {
	c := New[string](25)
	for _, key := range []string{"a", "b", "a", "c", "a"} {
		mustGet(t, c, key, 10)
	}
	mustGet(t, c, "oversized", 26)
	if _, ok := c.Peek("b"); ok {
		t.Error("b is still cached")
	}
	wantStats(t, c, Stats{Hits: 2, Misses: 4, Loads: 4, Evictions: 1, Blocks: 2, Bytes: 20})
	if n := testing.AllocsPerRun(100, func() { c.Peek("a") }); n != 0 {
		t.Errorf("Peek allocates %v times", n)
	}
}

func TestErrorsAreNotCached(t *testing.T) {
	c := New[string](10)
	_, err := c.Get(t.Context(), "a", func(context.Context) ([]byte, error) { return []byte{1}, io.ErrClosedPipe })
	if !errors.Is(err, io.ErrClosedPipe) {
		t.Fatal(err)
	}
	mustGet(t, c, "a", 3)
	wantStats(t, c, Stats{Misses: 2, Loads: 2, Errors: 1, Blocks: 1, Bytes: 3})
}

// timeOut waits a second for a load of "a" that takes a minute.
func timeOut(t *testing.T, c *Cache[string]) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := c.Get(ctx, "a", func(ctx context.Context) ([]byte, error) {
		time.Sleep(time.Minute)
		return make([]byte, 3), ctx.Err()
	})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestSharedLoadOutlivesFirstCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New[string](10)
		go timeOut(t, c)
		synctest.Wait()
		mustGet(t, c, "a", 3)
		wantStats(t, c, Stats{Misses: 2, Loads: 1, Blocks: 1, Bytes: 3})
	})
}

func TestHungLoadIsCancelledAndNotDuplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New[string](10)
		timeOut(t, c)
		timeOut(t, c)
		mustGet(t, c, "a", 4)
		wantStats(t, c, Stats{Misses: 2, Loads: 2, Errors: 1, Blocks: 1, Bytes: 4})
	})
}
