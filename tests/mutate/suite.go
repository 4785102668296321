package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

type position struct{ Line, Column int }

func (p position) before(q position) bool { return cmp.Or(p.Line-q.Line, p.Column-q.Column) < 0 }

// A block is a run of statements in a coverage profile.
type block struct{ Start, End position }

// A test is what a top-level test did without a mutant.
type test struct {
	Name      string
	Wall, CPU time.Duration
	Covered   map[string][]block // The key is a file.
}

// covers reports whether the test ran a statement. The zero position stands for a declaration,
// which any code of its package may use.
func (t test) covers(file string, statement position) bool {
	if statement == (position{}) {
		for other := range t.Covered {
			if filepath.Dir(other) == filepath.Dir(file) {
				return true
			}
		}
	}
	return slices.ContainsFunc(t.Covered[file], func(b block) bool {
		return !statement.before(b.Start) && statement.before(b.End)
	})
}

// A suite holds the tests of one package that pass, with the cheapest first.
type suite struct {
	pkg    string
	binary string // It has no mutant.
	tests  []test
}

// covering returns the tests that run a statement, as far as their processor time fits the budget.
func (s *suite) covering(file string, statement position, budget time.Duration) (tests []test, omitted int) {
	for _, t := range s.tests {
		if !t.covers(file, statement) {
			continue
		}
		if budget <= 0 {
			omitted++
			continue
		}
		tests, budget = append(tests, t), budget-t.CPU
	}
	return tests, omitted
}

var testName = regexp.MustCompile(`(?m)^(Test|Fuzz|Example)\w*$`)

// measure runs each test of a package alone to learn what it covers. It keeps the result for as long
// as the test binary stays the same.
func (r *runner) measure(ctx context.Context, pkg string) (*suite, error) {
	s := &suite{pkg: pkg, binary: filepath.Join(r.scratch, strings.ReplaceAll(pkg, "/", "-")+".test")}
	served := slices.DeleteFunc(slices.Clone(r.targets), func(target string) bool {
		return !slices.Contains(suitesOf(target), pkg)
	})
	if err := r.build(ctx, pkg, s.binary, "-coverpkg=./"+strings.Join(served, ",./")); err != nil {
		return nil, err
	}
	binary, err := os.ReadFile(s.binary)
	if err != nil {
		return nil, err
	}
	saved := filepath.Join(outDir, "coverage", fmt.Sprintf("%x.json", sha256.Sum256(binary)))
	if text, err := os.ReadFile(saved); err == nil && json.Unmarshal(text, &s.tests) == nil {
		return s, nil
	}
	names, err := output(ctx, s.binary, "-test.list=.", "-test.gocoverdir="+r.scratch)
	if err != nil {
		return nil, err
	}
	for _, name := range testName.FindAllString(names, -1) {
		s.tests = append(s.tests, test{Name: name})
	}
	var group errgroup.Group
	group.SetLimit(r.jobs)
	for i := range s.tests {
		group.Go(func() error { return r.measureTest(ctx, s, &s.tests[i]) })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	slices.SortStableFunc(s.tests, func(a, b test) int { return cmp.Compare(a.CPU+a.Wall/10, b.CPU+b.Wall/10) })
	text, err := json.Marshal(s.tests)
	if err != nil {
		return nil, err
	}
	return s, writeFile(saved, text)
}

// measureTest fills in t. A test that fails twice covers nothing, so it can catch no mutant.
func (r *runner) measureTest(ctx context.Context, s *suite, t *test) error {
	profile := s.binary + "." + t.Name
	for range 2 {
		o, err := runTest(ctx, s.pkg, s.binary, t.Name, limits{wall: 9 * time.Minute, cpu: 9 * time.Minute},
			"-test.coverprofile="+profile)
		if err != nil {
			return err
		}
		if o.passed {
			text, err := os.ReadFile(profile)
			if err != nil {
				return err
			}
			t.Wall, t.CPU = o.wall, o.cpu
			if t.Covered, err = parseProfile(string(text), r.module); err != nil {
				return err
			}
			return os.Remove(profile)
		}
	}
	log.Printf("%s of %s fails without a mutant and is left out", t.Name, s.pkg)
	return nil
}

// parseProfile returns the blocks that ran.
func parseProfile(profile, module string) (map[string][]block, error) {
	covered := map[string][]block{}
	for line := range strings.Lines(profile) {
		if strings.HasPrefix(line, "mode:") || strings.HasSuffix(line, " 0\n") {
			continue
		}
		file, span, _ := strings.Cut(strings.TrimPrefix(line, module+"/"), ":")
		var b block
		_, err := fmt.Sscanf(span, "%d.%d,%d.%d", &b.Start.Line, &b.Start.Column, &b.End.Line, &b.End.Column)
		if err != nil {
			return nil, fmt.Errorf("read the coverage %q: %w", line, err)
		}
		covered[file] = append(covered[file], b)
	}
	return covered, nil
}
