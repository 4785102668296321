package adminclient

import (
	"strings"
	"testing"
)

func FuzzParseTrace(f *testing.F) {
	f.Add("SubAfter\x01request\x01other\x017\x01true")
	f.Add("Pub\x02\x02Recall\x01")
	f.Fuzz(func(t *testing.T, before string) {
		events := parseTrace(before+"\x02SubAfter\x01request\x01id\x0112\x01false", "id")
		want := TraceEvent{Kind: TraceProcessed, DurationMs: "12", Result: "false", Failure: "failure"}
		if len(events) == 0 || events[len(events)-1] != want || !strings.Contains(before, "id") && len(events) > 1 {
			t.Errorf("events = %+v", events)
		}
	})
}
