package history

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

func TestACallerPushesOutOnlyThoseWhoHoldMore(t *testing.T) {
	tables := state.NewTables()
	x := newIndex(nil, 10*minEntryBytes)
	write := func(caller string, n int) {
		for range n {
			changes := x.plan(caller, "{}")
			x.apply(changes)
			tables.ApplyUnlogged(0, changes...)
		}
	}
	held := func() (callers string) {
		for _, row := range tables.History() {
			callers += row.Group
		}
		return callers
	}
	write("a", 3)
	write("t", 1000)
	check.Equal(t, "after a flood", held(), "aaattttttt")
	x = newIndex(tables.History(), x.limit) // As the next master does.
	write("a", 100)
	check.Equal(t, "after a second one", held(), "tttttaaaaa")
	write("b", 1)
	check.Equal(t, "after a new caller", held(), "ttttaaaaab")
}

func TestABatchCostsLittleMoreThanItsNames(t *testing.T) {
	for what, value := range map[string]func(int) int{
		"equal": func(int) int { return 8 }, "different": func(i int) int { return i },
	} {
		var differences []difference
		for i := range 10_000 {
			s := Subject{Name: fmt.Sprintf("Topic:t%05d", i)}
			differences = append(differences, compare(s, nil, Values{"queues": fmt.Sprint(value(i))}))
		}
		entries, subjects, size := entriesOf(adminext.Event{}, differences), 0, 0
		for _, e := range entries {
			subjects, size = subjects+len(e.Subjects), size+len(e.encode())
			check.Equal(t, what+": values that are kept or counted", len(e.Changes)+e.Omitted, 1)
		}
		if subjects != 10_000 || len(entries) > 2*maxDistinct || size > 200<<10 {
			t.Errorf("%s: %d subjects in %d entries of %d bytes", what, subjects, len(entries), size)
		}
	}
}

func TestValuesAreBoundedAndSecretsMasked(t *testing.T) {
	before := Values{"password": Secret("a"), "queue 10": "1", "queue 9": "1", "same": Secret("s")}
	after := Values{"password": Secret("b"), "queue 10": "2", "same": Secret("s")}
	check.Equal(t, "changes", fmt.Sprint(compare(Subject{}, before, after).changes),
		"[{password ****** ******} {queue 9 1 } {queue 10 1 2}]")
	for i := range 1000 {
		after[fmt.Sprint(i)] = strings.Repeat("é", 5000)
	}
	d := compare(Subject{}, Values{}, after)
	check.Equal(t, "values", len(d.changes)+d.omitted, len(after))
	check.Equal(t, "within the limit", len(fmt.Sprint(d.changes)) < 2*maxChangeBytes, true)
}

func TestOnlyAnEffectOrADoubtMakesAnEvent(t *testing.T) {
	b := &Service{Clock: clock.Real{}}
	subjects := []Subject{{Name: "same", Watch: Comparing(func() Values { return Values{} })}, {Name: "action"}}
	for err, want := range map[error]string{
		nil: "requested [action]", errors.New("refused"): "", journal.ErrUnconfirmed: "unconfirmed [same action]",
		journal.ErrInterrupted: "unconfirmed [same action]",
	} {
		entries, _ := b.Observe(adminext.Event{}, subjects, func() error { return err })
		got := ""
		for _, e := range entries {
			got += fmt.Sprint(e.Action, " ", e.Subjects)
		}
		check.Equal(t, fmt.Sprint(err), got, want)
	}
}

func TestConcurrentRequestsKeepTheirOwnChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, value, results := &Service{Clock: clock.Real{}}, "0", make(chan string)
		subjects := []Subject{{Name: "s", Watch: Comparing(func() Values { return Values{"v": value} })}}
		for _, next := range []string{"1", "2"} {
			go func() {
				entries, _ := b.Observe(adminext.Event{}, subjects, func() error {
					time.Sleep(time.Millisecond)
					value = next
					return nil
				})
				results <- fmt.Sprint(entries[0].Changes)
			}()
			synctest.Wait()
		}
		first, second := <-results, <-results
		check.Equal(t, "changes", min(first, second)+max(first, second), "[{v 0 1}][{v 1 2}]")

		end, start := b.takeTurn(subjects), time.Now()
		b.takeTurn(subjects)()
		end()
		check.Equal(t, "wait for a slow request", time.Since(start), maxTurnWait)
		check.Equal(t, "turns", len(b.turns), 0)
	})
}
