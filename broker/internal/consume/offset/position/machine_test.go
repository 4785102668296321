package position

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

var (
	found = Sender{Conn: "first", ClientID: "found"}
	later = Sender{Conn: "second", ClientID: "later"}
	tool  = Sender{Conn: "tool"}
	// foundAgain is the member that a reset has found, on a new connection.
	foundAgain = Sender{Conn: "third", ClientID: "found"}

	noon = time.Unix(1e9, 0)
)

// at returns the position of a group in a queue of ten messages, none of which this replica has served.
func at(offset int64) *Machine {
	m := &Machine{Stored: Stored{Offset: offset, Owed: offset, Target: None}, Queue: Queue{End: 10}, Reading: Unread}
	if offset == None {
		m.Owed = Never
	}
	return m
}

// served adds a pull that was answered with messages.
func (m *Machine) served(offset, next int64) *Machine {
	m.Reading.Serve(Answer{Offset: offset, Next: next, Min: m.Queue.Min})
	return m
}

func (m *Machine) expiredBelow(offset int64) *Machine {
	m.Queue.Min = offset
	return m
}

func (m *Machine) doubting(d Doubt) *Machine {
	m.Doubt = d
	return m
}

// describe lists the effects that are set.
func describe(e Effects) string {
	var words []string
	addIf := func(isSet bool, word ...any) {
		if isSet {
			words = append(words, strings.TrimSpace(fmt.Sprintln(word...)))
		}
	}
	addIf(e.Redirect.IsSet, "redirect", e.Redirect.Offset)
	addIf(e.Ignore, "ignore")
	addIf(e.Remind, "remind")
	addIf(e.Rewind.IsSet, "rewind", e.Rewind.Offset)
	addIf(e.Restore.IsSet, "restore", e.Restore.Offset)
	for _, s := range e.Skips {
		addIf(true, s.Reason, s.Begin, s.End)
	}
	addIf(e.Offset.IsSet, "offset", e.Offset.Offset)
	addIf(e.Target.IsSet, "target", e.Target.Offset)
	addIf(e.EndReset, "end reset")
	addIf(e.Doubt == AnyOffset, "doubt any")
	addIf(e.Doubt.IsOfLoss(), "doubt from", e.Doubt.Low)
	addIf(!e.Doubt.IsZero() && e.Doubt.High != Never, "doubt", e.Doubt.Low, e.Doubt.High)
	addIf(e.EndDoubt, "end doubt")
	return strings.Join(words, ", ")
}

// table maps the name of a case to the effects that an input has had, and to those that it should have.
type table map[string]struct {
	got  Effects
	want string
}

func (cases table) check(t *testing.T) {
	t.Helper()
	for name, c := range cases {
		check.Equal(t, name, describe(c.got), c.want)
	}
}

func TestExpired(t *testing.T) {
	unsettled := at(1).expiredBelow(4)
	unsettled.Queue.MinMayFall = true
	for name, c := range map[string]struct {
		m          *Machine
		below      int64
		pullsCount bool
		want       string
	}{
		"nothing has expired":    {at(1), 9, true, "0 0"},
		"the start may fall":     {unsettled, 9, true, "0 0"},
		"nothing was pulled":     {at(1).expiredBelow(4), 9, true, "1 4"},
		"only below an offset":   {at(1).expiredBelow(4), 3, true, "1 3"},
		"a part was pulled":      {at(1).served(1, 3).expiredBelow(4), 9, true, "3 4"},
		"pulls do not count":     {at(1).served(1, 3).expiredBelow(4), 9, false, "1 4"},
		"later ones were pulled": {at(1).expiredBelow(4).served(4, 6), 9, true, "1 4"},
		"pulls from its offset":  {at(2).expiredBelow(2).served(2, 3).expiredBelow(4), 9, true, "3 4"},
	} {
		check.Equal(t, name, fmt.Sprint(c.m.Expired(c.below, c.pullsCount)), c.want)
	}
}
