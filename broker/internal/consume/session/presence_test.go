package session

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

// replica returns another registry on the same state, which has heard of no client.
func (f *fixture) replica() *fixture { return &fixture{f.Broker, New(f.deps), f.t, f.logs} }

// arrive joins G, and waits until all that was proposed is applied.
func (f *fixture) arrive(id, topic string) *conn {
	s := f.join(consumer(id, "G", tag(topic, "*", 1)))
	f.awaitNotes()
	return s
}

// depart leaves G.
func (f *fixture) depart(s *conn, goodbye bool) {
	f.NoteDeparture(s, "G", goodbye)
	f.Unregister(s, "", "G")
	f.notifyChanged()
	f.awaitNotes()
}

func (f *fixture) awaitNotes() {
	f.Clock.Advance(time.Second)
	if f.Journal.Active() != nil {
		f.PutGroup("Other")
	}
}

func TestNextMasterKnowsTheLastRunHoweverItHasEnded(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*fixture)
		single bool
	}{
		"first run":                  {func(*fixture) {}, true},
		"begun at the former master": {func(f *fixture) { f.replica().arrive("c", "T") }, true},
		"restarted at once":          {func(f *fixture) { f.depart(f.arrive("c", "T"), true) }, true},
		"after another client":       {func(f *fixture) { f.depart(f.arrive("d", "T"), true) }, false},
		"older than its note":        {func(f *fixture) { f.commitAll("G") }, false},
		"after a pause": {func(f *fixture) {
			f.depart(f.arrive("c", "T"), true)
			f.Clock.Advance(adminext.MaxLag)
		}, false},
	} {
		for _, goodbye := range []bool{false, true} {
			f := newFixture(t)
			f.PutGroup("G")
			c.before(f)
			s := f.arrive("c", "T")
			endMs := f.Clock.NowMs()
			f.depart(s, goodbye)
			run := f.replica().LastRun("G")
			check.Equal(t, name, fmt.Sprint(run.Single, run.UntilMs), fmt.Sprint(c.single, endMs))
		}
	}
}

func TestNoteOfAnEarlierReleaseStaysValid(t *testing.T) {
	f := newFixture(t)
	f.Commit(state.NotePut(state.Topic, "G", "presence",
		`{"stopped":true,"only":"c","sinceMs":1,"untilMs":2,"arrivedMs":1,"client":"c"}`))
	check.Equal(t, "the run", f.LastRun("G"), Run{Single: true, SinceMs: 1, UntilMs: 2})
}

func TestNextMasterKnowsThatAReleaseWasReplaced(t *testing.T) {
	f := newFixture(t)
	f.PutGroup("G")
	former := f.arrive("c", "T")
	f.arrive("d", "U")
	check.Equal(t, "separate while both run", f.LastSubscription("G", "T").Separate, true)
	f.depart(former, true)
	check.Equal(t, "separate afterwards", f.replica().LastSubscription("G", "T").Separate, false)
}

func TestSystemGroupGetsNoNote(t *testing.T) {
	const group = "CID_RMQ_SYS_Tool"
	f := newFixture(t)
	f.PutGroup(group)
	f.join(consumer("c", group, tag("T", "*", 1)))
	f.awaitNotes()
	_, noted := f.presence(group)
	check.Equal(t, "noted", noted, false)
}

func TestDeletedGroupGetsNoNote(t *testing.T) {
	f := newFixture(t)
	f.PutGroup("G")
	s := f.arrive("c", "T")
	f.Commit(state.GroupDelete("G", true))
	f.depart(s, true)
	check.Equal(t, "the start of its run", f.LastRun("G").SinceMs, 0)
}
