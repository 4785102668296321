package ha

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRepairsOutlastTheControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l listing
		answer := func(addr string) askFunc {
			return func(context.Context) ([]string, error) { return []string{addr}, nil }
		}
		hang := func(ctx context.Context) ([]string, error) { <-ctx.Done(); return nil, ctx.Err() }
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := l.orLast(ended, hang)
		check.Equal(t, "the error before any answer", err, context.Canceled)

		check.Must(l.refresh(t.Context(), answer("a")))
		_, err = l.refresh(ended, hang)
		check.Equal(t, "the error of a refresh", err, context.Canceled)
		start := time.Now()
		check.Equal(t, "the last answer", check.Must(l.orLast(t.Context(), hang))[0], "a")
		check.Equal(t, "the wait", time.Since(start), listingTimeout)
		check.Equal(t, "a new answer", check.Must(l.orLast(t.Context(), answer("b")))[0], "b")
	})
}
