package filter

import (
	"strings"
	"testing"
)

func TestCovers(t *testing.T) {
	for _, c := range []struct {
		wide, narrow string
		want, back   bool
	}{
		{"a = 'x' OR b = 'y'", "b='y'", true, false},
		{"a = 'x'", "a = 'x' AND n > 1", true, false},
		{"a IN ('x', 'y')", "a = 'x'", true, false},
		{"a IN ('x', 'y')", "a = 'y' OR a = 'x'", true, true},
		{"a IN ('x', 'y')", "b = 'x'", false, false},
		{"a NOT IN ('x')", "a IN ('y', 'z')", true, false},
		{"a NOT IN ('x')", "a IN ('x', 'z')", false, false},
		{"a IS NOT NULL AND a IN ('x', 'y')", "a IS NOT NULL AND a IN ('x')", true, false},
		{"n >= 5", "n > 5", true, false},
		{"n BETWEEN 0 AND 9", "n BETWEEN 1 AND 3", true, false},
		{"n < 5", "n > 1", false, false},
		{"n > 1", "m > 5", false, false},
		{"a STARTSWITH 'x' OR n = 1", "a STARTSWITH 'x'", true, false},
		{"a STARTSWITH 'x'", "a ENDSWITH 'x'", false, false},
		{strings.Repeat("a = 'x' OR ", maxProofSteps) + "b = 'y'", "b = 'y'", false, false},
	} {
		wide, err := Compile(c.wide)
		narrow, otherErr := Compile(c.narrow)
		if err != nil || otherErr != nil {
			t.Fatal(err, otherErr)
		}
		if got, back := wide.Covers(narrow), narrow.Covers(wide); got != c.want || back != c.back {
			t.Errorf("%.60s covers %s: %t, and in reverse: %t", c.wide, c.narrow, got, back)
		}
	}
}

func TestCoversHoldsForEveryNumber(t *testing.T) {
	bounds := strings.Fields("-1 0 0.0 4 4.5 5 5.0 9007199254740992 9007199254740993 9007199254740992.0")
	numbers := append(strings.Fields("-0 -0.0 0.5 4.25 4.75 5.5 1e30 -1e30 NaN"), bounds...)
	var texts []string
	for _, bound := range bounds {
		for _, operator := range strings.Fields("< <= > >=") {
			texts = append(texts, "n "+operator+" "+bound)
		}
	}
	for _, wideText := range texts {
		for _, narrowText := range texts {
			wide, narrow := mustCompile(t, wideText), mustCompile(t, narrowText)
			for _, n := range numbers {
				p := props{"n": n}
				if wide.Covers(narrow) && narrow.Match(p) && answer(wide, p) == 'F' {
					t.Errorf("%s covers %s, but rejects %s", wideText, narrowText, n)
				}
			}
		}
	}
}
