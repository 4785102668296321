package clustercmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
)

// This file has what the commands have in common that act on the messages of a consumer group.

const (
	dryRunNote = "This was a dry run, so nothing was changed.\n"
	// resendsPerNote is the number of messages between two lines of progress.
	resendsPerNote = 1000
)

// actionFlags holds -dry-run, -json and -yes.
type actionFlags struct {
	dryRun, asJSON *bool
	agree          agreement
}

func newActionFlags(flags *flag.FlagSet) actionFlags {
	return actionFlags{flags.Bool("dry-run", false, "only show the effect"), cli.JSONFlag(flags), agreeFlag(flags)}
}

// bulkAction resends or dismisses some messages.
type bulkAction struct {
	verb, past string // Such as "resend" and "Resent".
	noun       string // What is counted, in the singular.
	rest       string // What follows the noun.
	total      int64
	// bounds, which may be nil, is where the messages end.
	bounds *adminclient.Bounds
	// run calls progress with the number of messages that it has just handled.
	run func(progress func(int64)) error
}

// act asks for an action and runs it, unless this is a dry run. It reports a partial success too.
func (t *tool) act(ctx context.Context, f actionFlags, a bulkAction) error {
	object := counted(a.total, a.noun) + a.rest
	result := cli.Object{"total": a.total, "done": 0, "dryRun": *f.dryRun}
	if *f.dryRun {
		return t.printResult(*f.asJSON, result, func() string {
			return fmt.Sprintf("This would %s %s\n%s", a.verb, object, dryRunNote)
		})
	}
	err := f.agree(ctx, t, func(terms *change.Terms) string {
		terms.State(a.rest)
		terms.Count(a.total)
		terms.Bounds = a.bounds
		return "This will " + a.verb + " " + object
	})
	if err != nil {
		return err
	}
	var done int64
	err = a.run(func(n int64) {
		done += n
		if n == 1 && done%resendsPerNote == 0 {
			t.Remarkf("%d of %d", done, a.total)
		}
	})
	if err != nil && done == 0 {
		return err
	}
	result["done"] = done
	if done != a.total {
		object = fmt.Sprint(done, " of ", object)
	}
	return cmp.Or(err, t.printChange(*f.asJSON, result, a.past+" "+object+"\n"))
}

// printChange prints what a command has changed, and fails if a broker group was left out.
func (t *tool) printChange(asJSON bool, result any, text string) error {
	err := t.printResult(asJSON, result, func() string { return text })
	if len(t.gaps) > 0 {
		return fmt.Errorf("not every broker group was reached: %s", strings.Join(t.gaps, "; "))
	}
	return err
}

// nothingToDo returns the error of an action that has found no message.
func (t *tool) nothingToDo(reason string) error {
	return unchanged("%s", strings.Join(append([]string{reason}, t.gaps...), ", but "))
}

func hasMaster(r *adminclient.Roster, name string) bool {
	return adminclient.IndexOf(r.Masters(), name) >= 0
}

func counted(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// asTime formats Unix milliseconds in a zone, which is nil if it is unknown.
func asTime(ms int64, zone *time.Location) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).In(cmp.Or(zone, time.UTC)).Format(time.RFC3339)
}
