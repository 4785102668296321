package mqadmin

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock/localzone"
)

// javaResults returns the lines of a file in testdata/grammar. They record the results of OpenJDK
// 17 and of the option parser of RocketMQ 5.5.0.
func javaResults(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "grammar", name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func TestCommandLinesMatchApache(t *testing.T) {
	for _, line := range javaResults(t, "parse.jsonl") {
		var c struct {
			Args   []string
			Values map[string]string
		}
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			t.Fatal(err)
		}
		if got, _, err := parse(findCommand(c.Args[0]), c.Args[1:]); err != nil || !maps.Equal(got, c.Values) {
			t.Errorf("%q: got %q, %v, want %q", c.Args, got, err, c.Values)
		}
	}
}

func TestTimesMatchJava(t *testing.T) {
	for _, line := range javaResults(t, "times.tsv") {
		fields := strings.Split(line, "\t") // TZ, date, milliseconds.
		zone, err := localzone.Load(fields[0])
		if err != nil {
			t.Fatal(err)
		}
		if got, err := parseTime(fields[1], time.Time{}, zone); err != nil || fmt.Sprint(got) != fields[2] {
			t.Errorf("%s: got %d, %v", line, got, err)
		}
	}
}

func TestCharsetsMatchJava(t *testing.T) {
	for _, line := range javaResults(t, "charsets.tsv") {
		var name, want string
		var data []byte
		if _, err := fmt.Sscanf(line, "%s %x %s", &name, &data, &want); err != nil {
			t.Fatal(err)
		}
		if charset, err := lookupCharset(name); err != nil {
			t.Error(err)
		} else if got := decodeText(charset, data); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// FuzzTime checks that every instant survives formatting and parsing in any accepted zone.
func FuzzTime(f *testing.F) {
	for _, name := range []string{"CST-8", "GMT+8", "CET-1CEST,M3.5.0,M10.5.0/3", "America/New_York", "A,"} {
		f.Add(name, uint32(1604208600))
	}
	f.Fuzz(func(t *testing.T, name string, unix uint32) {
		if filepath.IsAbs(strings.TrimPrefix(strings.TrimPrefix(javaTrim(name), ":"), "posix/")) {
			return
		}
		zone, err := localzone.Load(name)
		if err != nil {
			return
		}
		format := func(ms int64) string { return time.UnixMilli(ms).In(zone).Format("2006-1-2#15:4:5") + ":0" }
		text := format(int64(unix) * 1000)
		if ms, err := parseTime(text, time.Time{}, zone); err != nil || format(ms) != text {
			t.Errorf("%s is read as %s, %v", text, format(ms), err)
		}
	})
}
