package session

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestHistoryKeepsTheLatestFilters(t *testing.T) {
	var h history
	extend := func(expression string, nowMs int64, started bool) (changed bool) {
		h, changed = h.extend(periodOf(&body.SubscriptionData{SubString: expression}), nowMs, func() bool { return started })
		return changed
	}
	since := func(ms int64) string { return fmt.Sprint(h.since(ms)) }
	check.Equal(t, "a group that takes all needs no note", extend("", 1, true) || extend("*", 2, true), false)
	check.Equal(t, "the first filter", extend("a", 10, false), true)
	check.Equal(t, "the same filter", extend("a", 11, true), false)
	check.Equal(t, "before the group began", since(5), "[{0 false a false}] true")

	h = nil
	for i, expression := range []string{"a", "b", "c", strings.Repeat("x", maxExpressionBytes+1)} {
		extend(expression, int64(10*(i+1)), true)
	}
	check.Equal(t, "since the third", since(35), "[{30 false c false} {40 false  true}] true")
	_, complete := h.since(5)
	check.Equal(t, "a time before the kept periods", complete, false)
	check.Equal(t, "periods", len(h), maxPeriods)
}
