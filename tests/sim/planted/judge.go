package main

import (
	"errors"
	"fmt"
	"log"
	"strings"
)

var (
	errSurvives    = errors.New("passes with the fault")
	errFailsAnyway = errors.New("fails without the fault too")
)

type outcome struct {
	failed bool
	output string
}

// A judge decides whether tests catch faults.
type judge struct {
	run    func(t test, fault string) (outcome, error)
	passes map[test]bool // These tests have passed without a fault.
}

// try returns nil if the test fails with the fault, prints want, and passes without the fault.
func (j *judge) try(t test, fault, want string) error {
	with, err := j.run(t, fault)
	switch {
	case err != nil:
		return err
	case !strings.Contains(with.output, "=== RUN   "+t.name+"\n"):
		return fmt.Errorf("%v did not run", t)
	case !with.failed:
		return fmt.Errorf("%v %w", t, errSurvives)
	case strings.Contains(with.output, "panic: test timed out"):
		return fmt.Errorf("%v timed out", t)
	case !strings.Contains(with.output, want):
		return fmt.Errorf("%v fails without printing %q", t, want)
	case j.passes[t]:
		return nil
	}
	without, err := j.run(t, "")
	if err != nil {
		return err
	}
	if without.failed {
		return fmt.Errorf("%v %w:\n%.2000s", t, errFailsAnyway, without.output)
	}
	j.passes[t] = true
	return nil
}

// check returns nil if each of the fault's tests catches it.
func (j *judge) check(f *fault) error {
	for _, t := range f.tests {
		if err := j.try(t, f.name, f.want); err != nil {
			return err
		}
	}
	return nil
}

// search returns the first seed with which the named test of the cluster simulation catches f.
func (j *judge) search(f *fault, name string, first, count uint64) ([]test, error) {
	for i := range count {
		t := test{simulation, name, fmt.Sprintf("SEED=%d SEEDS=1", first+i)}
		err := j.try(t, f.name, "")
		if errors.Is(err, errFailsAnyway) {
			log.Printf("%v %v", t, errFailsAnyway)
		} else if !errors.Is(err, errSurvives) {
			return []test{t}, err
		}
	}
	return nil, fmt.Errorf("none of %d seeds from %d finds it", count, first)
}
