package manual

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSteps(t *testing.T) {
	const page = "```text\nalone\n```\n```sh\na\n```\n```sh\nb\n```\n```mermaid\nA\n```\nIt prints:\n" +
		"```text\nB\n```\n```\nagain\n```\n\n    c\n"
	want := []Step{{"", "alone\n"}, {"a\n", ""}, {"b\n", "B\n"}, {"", "again\n"}, {"    c\n", ""}}
	if diff := cmp.Diff(want, Steps(page)); diff != "" {
		t.Error(diff)
	}
}

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		sample, output string
		want           bool
	}{
		{"", "anything", true},
		{"a  b\nc\n", " a b\n\nc", true},
		{"lag 1 of 2 B at 10.0.0.1:80", "lag 0.5 of 3.1 KiB at 127.0.0.1:9", true},
		{"6464b6a0 2026-03-02T09:14:07Z", "00001001 2027-01-01T01:02:03.456+08:00", true},
		{"...\nb\n...\ne\n...", "a\nb\nc\nd\ne", false},
		{"a ...\nd", "a b c\nd", false},
		{"a", "", false},
		{"lag 1", "lag ?", false},
		{"3d", "3h", false},
		{"dead", "added", false},
		{"a.*", "ab", false},
		{"a\nc", "a\nb\nc", false},
		{"b", "a\nb", false},
		{"a", "a\nb", false},
	} {
		if err := Match(c.sample, c.output); (err == nil) != c.want {
			t.Errorf("Match(%q, %q) = %v, want a match: %t", c.sample, c.output, err, c.want)
		}
	}
}
