package change

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestADialogAsksUntilItsTermsHold(t *testing.T) {
	type state struct {
		fact  string
		count int64
	}
	for want, states := range map[string][]state{
		"a1 ? done":                         {{"a", 1}, {"a", 1}},
		"a2 ? done":                         {{"a", 2}, {"a", 1}},
		"a1 ? b1 changed ? done":            {{"a", 1}, {"b", 1}, {"b", 1}},
		"a1 ? a2 grown ? done":              {{"a", 1}, {"a", 2}, {"a", 3}},
		"a1 ? a2 grown ? b2 changed ? done": {{"a", 1}, {"a", 2}, {"b", 2}, {"b", 2}},
	} {
		var out strings.Builder
		words := strings.NewReplacer(Changed.Remark()+"\n", "changed ", Grown.Remark()+"\n", "grown ")
		check.NoError(t, Converse(func(d *Dialog) error {
			now := states[0]
			states = states[1:]
			w := d.Output(&out)
			fmt.Fprint(w, now.fact, now.count, " ")
			terms := Terms{Counts: []int64{now.count}}
			terms.State(now.fact)
			err := d.Confirm("? ", terms, func(question string) error {
				fmt.Fprint(w, words.Replace(question), " ")
				return nil
			})
			if err == nil {
				fmt.Fprint(w, "done")
			}
			return err
		}))
		check.Equal(t, "the dialog", out.String(), want)
	}
}
