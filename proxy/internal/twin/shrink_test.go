package twin

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// shrink drops steps from a program with a difference until each of the others is needed, and returns the
// difference of what is left. A run mostly waits, for about ten seconds. So this tries all candidates at once,
// whereas rapid would try hundreds in turn.
func shrink(p program, text string, difference func(program) string) string {
	without := func(indexes ...int) program {
		less := p
		less.steps = slices.Clone(p.steps)
		for _, i := range slices.Backward(indexes) {
			less.steps = slices.Delete(less.steps, i, i+1)
		}
		return less
	}
	try := func(n int, candidate func(int) program) []string {
		texts := make([]string, n)
		var all sync.WaitGroup
		for i := range texts {
			all.Go(func() { texts[i] = difference(candidate(i)) })
		}
		all.Wait()
		return texts
	}
	for length := -1; length != len(p.steps); {
		length = len(p.steps)
		var needless []int // Each by itself.
		for i, found := range try(length, func(i int) program { return without(i) }) {
			if found != "" {
				needless = append(needless, i)
			}
		}
		for i, found := range try(len(needless), func(i int) program { return without(needless[i:]...) }) {
			if found != "" {
				p, text = without(needless[i:]...), found
				break
			}
		}
	}
	return text
}

func TestShrinkingKeepsOnlyTheStepsThatAreNeeded(t *testing.T) {
	resetAfterSend := func(p program) string {
		var verbs []string
		for _, s := range p.steps {
			verbs = append(verbs, s.verb)
		}
		if i := slices.Index(verbs, "send"); i >= 0 && slices.Contains(verbs[i:], "reset") {
			return fmt.Sprint(verbs)
		}
		return ""
	}
	var results []string
	for seed := range 20 {
		if p := programs(kinds).Example(seed); resetAfterSend(p) != "" {
			results = append(results, shrink(p, resetAfterSend(p), resetAfterSend))
		}
	}
	check.Equal(t, "results", fmt.Sprint(slices.Compact(results)), "[[send reset]]")
}
