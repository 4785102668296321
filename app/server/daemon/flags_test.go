package daemon

import (
	"fmt"
	"strings"
	"testing"
)

func TestServerFlags(t *testing.T) {
	for line, want := range map[string]string{ // The file, -p, and the number of warnings.
		"-cx=y.conf":                             "x=y.conf false 0",
		"-c=f -p=false":                          "f false 0",
		"--config f --printC":                    "f true 0",
		`-configFile "f"`:                        "f false 0",
		"-pmc f":                                 "f true 0",
		"-n a:1 autoCreateTopicEnable=true -c f": "f false 1",
		"-c e --configFile=f":                    "f false 1",
		"--c f -- -p":                            "f false 1",
		"-c -p":                                  "needs a value",
		"--print":                                "ambiguous",
		"-x":                                     "unknown",
	} {
		f, err := parseServerFlags("broker", strings.Fields(line))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintln(f.file, f.print, len(f.warnings))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
