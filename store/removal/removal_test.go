package removal

import (
	"fmt"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRemovalsAreLoggedAndCountedByReason(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	l := NewLedger(zap.New(core))
	l.Record("topic", Command, "topic deleted", zap.String("topic", "T"))
	l.Record("segments", Space, "deleted early")
	l.Record("topic", Command, "topic deleted")
	check.Equal(t, "the counts", fmt.Sprint(l.Counts()), "[{segments space 1} {topic order 2}]")
	check.Equal(t, "the fields", fmt.Sprint(logs.All()[0].ContextMap()),
		"map[event:data.removed reason:order topic:T what:topic]")
	check.Equal(t, "the level for lack of space", logs.All()[1].Level, zap.WarnLevel)

	l.Record("message", Damage, "given up", event.MessageGivenUp.Field())
	check.Equal(t, "the fields with another event", len(logs.All()[3].Context), 3)
	check.Equal(t, "that event", logs.All()[3].ContextMap()[event.Key], any("message.given_up"))
}
