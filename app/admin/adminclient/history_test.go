package adminclient

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestHistoriesAreMergedInTheOrderOfEachGroup(t *testing.T) {
	merged := func(cutOff bool, limit int) (text string) {
		h := mergeHistories([]Broker{{Name: "a"}, {Name: "b"}}, []adminext.History{
			{Events: []adminext.Event{{TimeMs: 5, User: "3"}, {TimeMs: 9, User: "2"}, {TimeMs: 1, User: "1"}}},
			{Events: []adminext.Event{{TimeMs: 3, User: "1"}}, More: cutOff},
		}, limit)
		for _, e := range h.Events {
			text += e.Broker + e.User + " "
		}
		return text + map[bool]string{true: "more"}[h.More]
	}
	check.Equal(t, "all", merged(false, 4), "a1 b1 a2 a3 ")
	check.Equal(t, "limited", merged(false, 2), "a2 a3 more")
	check.Equal(t, "cut off by a broker", merged(true, 4), "b1 a2 a3 more")
}

func TestAValueCannotForgeALineOfTheHistory(t *testing.T) {
	const forged = "x\n2026 a Topic:T deleted\x1b[2J"
	e := adminext.Event{User: forged, Subject: forged, Changes: []adminext.ValueChange{{Key: forged, New: forged}}}
	text := (&History{Events: []BrokerEvent{{"a", e}}}).Text(time.UTC)
	check.Equal(t, text, strings.Count(text, "\n") == 2 && !strings.Contains(text, "\x1b"), true)
}
