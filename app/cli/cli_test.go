package cli

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock/localzone"
)

var testNow, east = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), time.FixedZone("", 8*3600)

func TestParseTime(t *testing.T) {
	for text, want := range map[string]string{ // In UTC, or a part of the error.
		"now": "03-01 12:00:00", "15m": "03-01 11:45:00", "-2d12h": "02-27 00:00:00", "+1.5h": "03-01 13:30:00",
		"now-1d": "02-28 12:00:00", "90s ago": "03-01 11:58:30", "250ms": "03-01 11:59:59.75",
		"2026-03-01": "02-28 16:00:00", "2026-03-01 08:30": "03-01 00:30:00", "2026-03-01T08:30:15Z": "03-01 08:30:15",
		"2026-03-01T08:30:15,5+01:00": "03-01 07:30:15.5", "2026-03-01T08:30-0330": "03-01 12:00:00",
		"2026-03-01T08:30:15.25+02": "03-01 06:30:15.25", "1772366400000": "03-01 12:00:00",
		"1772366400": "13 digits", "20260301": "13 digits", "2026-02-30": "does not exist", "01/03/2026": "not a time",
		"2026-03-01T25:00": "does not exist", "+1h ago": "not a time", "-": "not a time", "1h30": "not a time",
		"3M": "not a time", "": "not a time", "202603010830": "13 digits", "-3600000": "not a time",
		"2026-3-1#8:30:15:250": "03-01 00:30:15.25",
	} {
		at, err := ParseTime(text, testNow, east, Past)
		if got := at.UTC().Format("01-02 15:04:05.999"); err == nil && got != want ||
			err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %s, %v, want %s", text, got, err, want)
		}
	}
	if at, _ := ParseTime("30s", testNow, nil, Future); at.Sub(testNow) != 30*time.Second {
		t.Errorf("a delay of 30s ends at %v", at)
	}
	berlin, _ := localzone.Load("Europe/Berlin")
	for _, text := range []string{"2026-03-29 02:30", "2026-10-25 02:30"} {
		if _, err := ParseTime(text, testNow, berlin, Past); !strings.Contains(fmt.Sprint(err), "skip or repeat") {
			t.Errorf("%s gives %v", text, err)
		}
	}
	if _, err := ParseTime("2026-03-01", testNow, nil, Past); !errors.Is(err, ErrNoZone) {
		t.Errorf("a local time in an unknown zone gives %v", err)
	}
}

func FuzzParseTime(f *testing.F) {
	for _, seed := range []string{"now-2d3h", "2026-03-01T08:30:15,5+01", "1772366400000"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		at, err := ParseTime(text, testNow, east, Past)
		if err != nil || at.UTC().Year() < 0 || at.UTC().Year() > 9999 {
			return
		}
		if again, err := ParseTime(at.UTC().Format(time.RFC3339Nano), testNow, nil, Past); !again.Equal(at) {
			t.Errorf("%v became %v, %v", at, again, err)
		}
	})
}

func TestParseOperands(t *testing.T) {
	for line, want := range map[string]string{
		"T -json": "[T] true", "--json T": "[T] true", "-- -json": "[-json] false", "-json": "usage: x TOPIC",
		"T U": `unexpected argument "U"`, "T -jsno": `no flag -jsno (did you mean "-json"?)`, "T -h": "help requested",
	} {
		fs := flag.NewFlagSet("x", flag.ContinueOnError)
		json := fs.Bool("json", false, "")
		operands, err := ParseOperands(fs, strings.Fields(line), "TOPIC")
		if got := fmt.Sprintln(operands, *json, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestNamesThatAShellWouldInterpretAreNotOffered(t *testing.T) {
	names := []string{"b", "a", "a", "$(x)", "a b", "-x", "a\x1b[2J", "a\nb", "%DLQ%g", "t|u"}
	if got := fmt.Sprint(offerNames(names, "")); got != "[{a } {b } {t|u }]" {
		t.Errorf("offered %s", got)
	}
}

func TestADroppedValueGetsAWarning(t *testing.T) {
	for line, want := range map[string]string{
		"-topic A -topic B G": "-topic", "-t A G --topic=B": "-topic", "-c A -config B G": "-config",
		"-json G -json=false": "-json", "-set a=secret -set b=2 -set a=3 G": "-set a",
		"-t A -t A -json -json G": "", "-id 1 -id 2 G": "", "-t A -- -t=B": "", "-t -t G": "",
	} {
		var warnings strings.Builder
		fs := flag.NewFlagSet("x", flag.ContinueOnError)
		fs.SetOutput(&warnings)
		fs.Bool("json", false, "")
		fs.String("topic", "", "")
		Short(fs, "t", "topic")
		fs.String("c", "", "")
		Long(fs, "c", "config")
		ListFlag(fs, "id", "", func(string) error { return nil })
		MapFlag(fs, "set", "", func(string) error { return nil })
		if want != "" {
			want = "warning: " + want + " is repeated; only its last value is used\n"
		}
		if _, err := ParseOperands(fs, strings.Fields(line), "GROUP"); err != nil || warnings.String() != want {
			t.Errorf("%s: got %q, %v, want %q", line, warnings.String(), err, want)
		}
	}
}
