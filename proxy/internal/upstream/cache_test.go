package upstream

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// source numbers its loads. Each takes delay and fails with err.
type source struct {
	cache[int, int]
	*testing.T
	loads int
	delay time.Duration
	err   error
}

func withSource(t *testing.T, test func(*source)) {
	synctest.Test(t, func(t *testing.T) {
		s, tasks := &source{T: t, delay: time.Millisecond}, lifecycle.New(t.Context())
		s.init(tasks, func(ctx context.Context, _ int) (int, error) {
			s.loads++
			value, err := s.loads, s.err
			select {
			case <-time.After(s.delay):
				return value, err
			case <-ctx.Done():
				return 0, ctx.Err()
			}
		})
		test(s)
		check.NoError(t, tasks.Stop())
	})
}

func (s *source) expect(fresh bool, want int, wait time.Duration) {
	s.Helper()
	start := time.Now()
	got, err := s.get(s.Context(), 0, fresh)
	check.NoError(s, err)
	check.Equal(s, "value", got, want)
	check.Equal(s, "wait", time.Since(start), wait)
	synctest.Wait()
}

func TestCacheReloadsByAge(t *testing.T) {
	for _, c := range []struct {
		age, delay   time.Duration
		fresh        bool
		value, loads int
		wait         time.Duration
	}{
		{age: reloadAfter, value: 1, loads: 1},
		{age: reloadAfter + 1, delay: 7, value: 1, loads: 2},
		{age: staleAfter, delay: 7, value: 1, loads: 2},
		{age: staleAfter + 1, delay: 7, value: 2, loads: 2, wait: 7},
		{age: staleAfter + 1, delay: time.Second, value: 1, loads: 2, wait: staleWait},
		{fresh: true, delay: 7, value: 2, loads: 2, wait: 7},
		{fresh: true, delay: time.Second, value: 1, loads: 2, wait: staleWait},
	} {
		withSource(t, func(s *source) {
			s.delay = time.Second
			s.expect(false, 1, time.Second)
			time.Sleep(c.age)
			s.delay = c.delay
			s.expect(c.fresh, c.value, c.wait)
			s.expect(false, c.value, 0)
			check.Equal(s, "loads", s.loads, c.loads)
		})
	}
}

// An idle proxy must not send on a route from before a hold.
func TestEveryCallerWaitsForTheSuccessorOfAnOldValue(t *testing.T) {
	for _, c := range []struct {
		delay, wait time.Duration
		value       int
	}{{7, 7, 2}, {time.Second, time.Second, 2}, {time.Hour, 2 * time.Second, 1}} {
		withSource(t, func(s *source) {
			s.expect(false, 1, s.delay)
			time.Sleep(31 * time.Second)
			s.delay = c.delay
			go func() { _, _ = s.get(s.Context(), 0, false) }() // It starts the load.
			synctest.Wait()
			s.expect(false, c.value, c.wait)
			s.expect(false, c.value, 0)
		})
	}
}

func TestCacheKeepsAValueUnlessItIsGone(t *testing.T) {
	for _, gone := range []code.Response{code.TopicNotExist, code.SubscriptionGroupNotExist} {
		withSource(t, func(s *source) {
			s.expect(false, 1, s.delay)
			s.err = errors.New("unreachable")
			s.expect(true, 1, s.delay)
			for _, s.err = range []error{code.New(gone, "gone"), s.err} {
				_, err := s.get(s.Context(), 0, true)
				check.Equal(s, "error", err, s.err)
				check.Equal(s, "entries", len(s.entries), 0)
			}
			s.err = nil
			s.expect(false, 5, s.delay)
		})
	}
}

func TestCacheDropsUnusedValues(t *testing.T) {
	withSource(t, func(s *source) {
		s.expect(false, 1, s.delay)
		time.Sleep(expireAfter)
		s.expire()
		check.Equal(s, "entries at the limit", len(s.entries), 1)
		time.Sleep(time.Nanosecond)
		s.delay = outdatedWait + time.Second
		s.expect(false, 1, outdatedWait)
		s.expire()
		check.Equal(s, "entries during a load", len(s.entries), 1)
		time.Sleep(expireAfter + s.delay)
		s.expire()
		check.Equal(s, "entries", len(s.entries), 0)
	})
}

func TestCacheIsBounded(t *testing.T) {
	withSource(t, func(s *source) {
		for key := 2; key <= maxEntries; key++ {
			s.entries[key] = nil
		}
		s.expect(false, 1, s.delay)
		_, err := s.get(s.Context(), 1, false)
		check.Equal(s, "refused", HasCode(err, code.SystemBusy), true)
		s.expect(false, 1, 0)
	})
}

func TestCacheWaitEnds(t *testing.T) {
	withSource(t, func(s *source) {
		s.delay = time.Hour
		start := time.Now()
		ctx, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		for _, c := range []struct {
			ctx   context.Context
			until time.Duration
		}{{ctx, time.Second}, {s.Context(), loadTimeout}} {
			_, err := s.get(c.ctx, 0, false)
			check.Equal(s, "timed out", errors.Is(err, context.DeadlineExceeded), true)
			check.Equal(s, "time", time.Since(start), c.until)
		}
	})
}
