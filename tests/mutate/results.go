package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"text/tabwriter"

	"golang.org/x/sync/errgroup"
)

type verdict string

const (
	killed    verdict = "caught"
	survived  verdict = "survived"
	uncovered verdict = "not covered"
	invalid   verdict = "does not compile"
)

type result struct {
	Mutant      mutant
	Verdict     verdict
	Suite, Test string `json:",omitempty"` // They name the test that caught the mutant.
	Omitted     int    `json:",omitempty"` // This many tests cover it but exceeded the budget.
}

func (r result) survivor() bool { return r.Verdict == survived || r.Verdict == uncovered }

// readResults reads a file with one result on each line. It skips a line that a crash cut short.
func readResults(name string) (map[mutant]result, error) {
	text, err := os.ReadFile(name)
	results := map[mutant]result{}
	for line := range bytes.Lines(text) {
		if r := (result{}); json.Unmarshal(line, &r) == nil {
			results[r.Mutant] = r
		}
	}
	return results, err
}

// sample tries the first n mutants that compile. The order in which jobs end does not change which.
func sample(ctx context.Context, mutants []mutant, n, jobs int, try func(context.Context, mutant) (result, error)) (
	results []result, err error,
) {
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(jobs)
	for range min(n, len(mutants)) {
		group.Go(func() error {
			mu.Lock()
			defer mu.Unlock()
			for len(mutants) > 0 && ctx.Err() == nil {
				m := mutants[0]
				mutants = mutants[1:]
				mu.Unlock()
				r, err := try(ctx, m)
				mu.Lock()
				if err != nil {
					return err
				}
				if r.Verdict != invalid {
					results = append(results, r)
					return nil
				}
			}
			return ctx.Err()
		})
	}
	err = group.Wait()
	return results, err
}

type score struct{ mutants, own, caught int }

func (s score) plus(r result) score {
	s.mutants++
	if r.Verdict == killed {
		s.caught++
		if r.Suite == r.Mutant.pkg() {
			s.own++
		}
	}
	return s
}

func (s score) percent() float64 { return 100 * float64(s.caught) / float64(s.mutants) }

// report prints the survivors and the score of each package. It fails below the floor.
func report(w io.Writer, results []result) error {
	if len(results) == 0 {
		return fmt.Errorf("there is no mutant to test")
	}
	slices.SortFunc(results, func(a, b result) int { return compareMutants(a.Mutant, b.Mutant) })
	var text bytes.Buffer
	var total score
	scores := map[string]score{}
	for _, r := range results {
		total, scores[r.Mutant.pkg()] = total.plus(r), scores[r.Mutant.pkg()].plus(r)
		if r.survivor() && r.Omitted > 0 {
			fmt.Fprintf(&text, "%v  [%s, %d tests not run]\n", r.Mutant, r.Verdict, r.Omitted)
		} else if r.survivor() {
			fmt.Fprintf(&text, "%v  [%s]\n", r.Mutant, r.Verdict)
		}
	}
	text.WriteString("\n")
	rows := "package\tmutants\tcaught by its own tests\tcaught in all\tscore\n"
	row := func(name string, s score) {
		rows += fmt.Sprintf("%s\t%d\t%d\t%d\t%.1f %%\n", name, s.mutants, s.own, s.caught, s.percent())
	}
	for _, pkg := range slices.Sorted(maps.Keys(scores)) {
		row(pkg, scores[pkg])
	}
	row("total", total)
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	_, _ = io.WriteString(table, rows) // A buffer takes every write.
	_ = table.Flush()
	if _, err := text.WriteTo(w); err != nil {
		return err
	}
	if total.percent() < floorPercent {
		return fmt.Errorf("the tests catch %.1f %% of the mutants, and the floor is %d %%", total.percent(),
			floorPercent)
	}
	return nil
}
