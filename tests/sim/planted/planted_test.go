package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTableMatchesTheTree(t *testing.T) {
	t.Chdir("../../..")
	faults := check.Must(parseFaults(table))
	_, err := plant(os.DirFS("."), faults)
	check.NoError(t, err)
	for _, f := range faults {
		for _, test := range f.tests {
			function, _, _ := strings.Cut(test.name, "/")
			declares := func(file string) bool {
				return strings.Contains(string(check.Must(os.ReadFile(file))), "func "+function+"(")
			}
			if !slices.ContainsFunc(check.Must(filepath.Glob(test.pkg+"/*_test.go")), declares) {
				t.Errorf("%s: there is no test %v", f.name, test)
			}
		}
	}
}

func TestPlant(t *testing.T) {
	tree := fstest.MapFS{"p.go": {Data: []byte("package p\nvar v = x &&\n\tx")}}
	const head = "A:\ntest p T\nedit p.go "
	for text, want := range map[string]string{
		head + "<[(]>x && \\\n x<[) || ON]>": "(x &&\n\tx) || (plantedFault == \"A\")",
		head + "x<[ || ON]>":                 "2 matches",
		head + "y<[ || ON]>":                 "0 matches",
		head + "<[(]>x &&":                   "expected ')'",
		head:                                 "malformed line",
		"A:":                                 "needs an edit and a test",
		"A:\nA:":                             "two faults",
	} {
		var files map[string][]byte
		faults, err := parseFaults(text)
		if err == nil {
			files, err = plant(tree, faults)
		}
		if got := fmt.Sprint(string(files["p.go"]), err); !strings.Contains(got, want) {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
	_, err := choose(nil, "A")
	check.Equal(t, "an unknown name", fmt.Sprint(err), `no fault is named "A"`)
}

func TestOnlyAFailureCausedByTheFaultCounts(t *testing.T) {
	const ran = "=== RUN   T\n"
	for want, runs := range map[string]map[string]outcome{
		"<nil>":             {"A": {true, ran + "lost"}},
		"did not run":       {"A": {true, "lost"}},
		"passes with":       {"A": {false, ran + "lost"}},
		"timed out":         {"A": {true, ran + "lost\npanic: test timed out"}},
		"without printing":  {"A": {true, ran}},
		"without the fault": {"A": {true, ran + "lost"}, "": {true, ran}},
	} {
		j := judge{func(_ test, fault string) (outcome, error) { return runs[fault], nil }, map[test]bool{}}
		err := j.check(&fault{name: "A", tests: []test{{name: "T"}}, want: "lost"})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	j := judge{func(t test, fault string) (outcome, error) {
		return outcome{t.env == "SEED=2 SEEDS=1" || t.env >= "SEED=4" && fault != "", ran}, nil
	}, map[test]bool{}}
	check.Equal(t, "the first seed", check.Must(j.search(&fault{name: "A"}, "T", 1, 9))[0].env, "SEED=4 SEEDS=1")
}
