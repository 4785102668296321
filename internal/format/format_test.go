package format

import (
	"errors"
	"testing"
)

func TestParseRange(t *testing.T) {
	for text, want := range map[string]Range{
		"": {1, 1}, "1-2": {1, 2}, "3-255": {3, 255}, "2": {}, "2-1": {}, "0-1": {}, "1-256": {}, "1-2-3": {},
	} {
		if got, err := ParseRange(text); got != want || (err != nil) != (want == Range{}) {
			t.Errorf("ParseRange(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestCheck(t *testing.T) {
	if err := Current.Check(); err != nil {
		t.Error(err)
	}
	if err := (Current + 1).Check(); !errors.Is(err, ErrUnsupported) {
		t.Errorf("the next level: %v", err)
	}
}

func FuzzParseRange(f *testing.F) {
	f.Add("1-2")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseRange(text)
		if err != nil {
			return
		}
		if again, err := ParseRange(r.String()); err != nil || again != r {
			t.Fatalf("%v became %v, %v", r, again, err)
		}
	})
}

func TestOnlyAPeerBelowOldestIsTooOld(t *testing.T) {
	for level, tooOld := range map[Level]bool{0: true, Oldest - 1: true, Oldest: false, Current + 1: false} {
		if err := level.CheckPeer("the master"); errors.Is(err, ErrOldPeer) != tooOld {
			t.Errorf("level %d: %v", level, err)
		}
	}
}
