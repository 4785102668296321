package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

//go:embed faults.txt
var table string

// A fault is an entry of faults.txt, which describes its own format.
type fault struct {
	name  string
	edits []edit
	tests []test
	want  string
}

type edit struct{ file, text string }

// A test is a test function or subtest. Its env holds NAME=VALUE pairs, separated by spaces.
type test struct{ pkg, name, env string }

func (t test) String() string { return strings.TrimSpace(t.pkg + " " + t.name + " " + t.env) }

func parseFaults(text string) ([]*fault, error) {
	var faults []*fault
	var f *fault
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		name, begins := strings.CutSuffix(words[0], ":")
		switch {
		case begins && find(faults, name) != nil:
			return nil, fmt.Errorf("two faults are named %s", name)
		case begins:
			f = &fault{name: name}
			faults = append(faults, f)
		case f != nil && words[0] == "edit" && len(words) > 2:
			f.edits = append(f.edits, edit{words[1], strings.Join(words[2:], " ")})
		case f != nil && words[0] == "test" && len(words) > 2:
			f.tests = append(f.tests, test{words[1], words[2], strings.Join(words[3:], " ")})
		case f != nil && words[0] == "want":
			f.want = strings.Join(words[1:], " ")
		default:
			return nil, fmt.Errorf("malformed line %q", line)
		}
	}
	for _, f := range faults {
		if len(f.edits) == 0 || len(f.tests) == 0 {
			return nil, fmt.Errorf("%s needs an edit and a test", f.name)
		}
	}
	return faults, nil
}

func find(faults []*fault, name string) *fault {
	if i := slices.IndexFunc(faults, func(f *fault) bool { return f.name == name }); i >= 0 {
		return faults[i]
	}
	return nil
}

// choose returns the faults in a comma-separated list of names, or all if the list is empty.
func choose(faults []*fault, names string) ([]*fault, error) {
	if names == "" {
		return faults, nil
	}
	var chosen []*fault
	for name := range strings.SplitSeq(names, ",") {
		f := find(faults, name)
		if f == nil {
			return nil, fmt.Errorf("no fault is named %q", name)
		}
		chosen = append(chosen, f)
	}
	return chosen, nil
}
