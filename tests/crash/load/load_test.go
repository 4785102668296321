package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// TestVerifyNoticesEveryKindOfLoss compares a broker with what it was told, and with histories in which it was told more.
func TestVerifyNoticesEveryKindOfLoss(t *testing.T) {
	addr := testcluster.Start(t, testcluster.Options{Brokers: 1}).Brokers[0].Addr
	log := filepath.Join(t.TempDir(), "log")
	read := func() *history {
		t.Helper()
		h, err := readHistory(log)
		check.NoError(t, err)
		return h
	}
	for run := range 2 {
		check.NoError(t, send(t.Context(), addr, log, read(), int32(run), 100*time.Millisecond))
	}
	check.NoError(t, verify(t.Context(), addr, read(), 1))
	ghost := place{"Crash0", 1}
	for _, c := range []struct {
		name   string
		change func(h *history)
	}{
		{"a message that is not there", func(h *history) {
			a := &attempt{id: id{9, 9, 9}, place: ghost, key: id{9, 9, 9}, offset: 1 << 40}
			h.byID[a.id], h.attempts = a, append(h.attempts, a)
		}},
		{"another offset", func(h *history) { h.attempts[7].offset++ }},
		{"another key", func(h *history) { h.attempts[7].key.seq++ }},
		{"another queue", func(h *history) { h.attempts[7].queue ^= 1 }},
		{"a message that nobody sent", func(h *history) { delete(h.byID, h.attempts[7].id) }},
		{"a message that is there twice", func(h *history) { h.attempts[7].stored = 1 }},
		{"an offset that went back", func(h *history) { h.commits[ghost] = &commit{1 << 40, 1 << 40} }},
		{"an offset that nobody asked for", func(h *history) {
			for p := range h.commits {
				h.commits[p] = &commit{-1, 0}
				return
			}
		}},
		{"a topic that is gone", func(h *history) { h.asked["Gone"], h.topics["Gone"] = true, 0 }},
	} {
		h := read()
		c.change(h)
		if err := verify(t.Context(), addr, h, 1); err == nil || !strings.Contains(err.Error(), "problems") {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestUnansweredAreSentAgain(t *testing.T) {
	h, err := readHistory("absent")
	check.NoError(t, err)
	for _, line := range []string{"sent 1.0.0 T 0 1.0.0", "sent 1.0.1 T 1 1.0.1", "sent 1.1.0 T 2 1.1.0", "acked 1.0.0 5", `refused 1.0.1 "busy"`,
		"sent 2.0.0 T 1 1.0.1", "sent 2.0.1 T 2 1.1.0", "acked 2.0.1 7", "topic T 4", "created T 4", "commit T 1 10", "committed T 1 10", "commit T 1 12"} {
		if err := h.apply(line); err != nil {
			t.Fatal(line, err)
		}
	}
	got := h.unanswered()
	if len(got) != 1 || got[0].id != (id{2, 0, 0}) || got[0].key != (id{1, 0, 1}) || got[0].place != (place{"T", 1}) {
		t.Fatal(got)
	}
	if c := h.commits[place{"T", 1}]; *c != (commit{10, 12}) || h.topics["T"] != 4 {
		t.Fatal(c, h.topics)
	}
	for _, line := range []string{"", "sent 1.0 T 0 1.0.0", "sent 1.0.0 T x 1.0.0", "acked 9.9.9 1", "commit T x 1", "what"} {
		if err := h.apply(line); err == nil {
			t.Errorf("%q was taken", line)
		}
	}
}

func TestBodiesDifferAndRepeat(t *testing.T) {
	a := id{1, 2, 3}
	if !slices.Equal(a.body(), a.body()) || slices.Equal(a.body()[len(a.String()):], id{1, 2, 4}.body()[len(a.String()):]) {
		t.Fatal("bodies do not follow from names")
	}
	if !strings.HasPrefix(string(a.body()), "1.2.3 ") {
		t.Fatalf("%q", a.body()[:10])
	}
}
