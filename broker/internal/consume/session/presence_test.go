package session

import (
	"cmp"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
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

// depart leaves G. A connection that has had no heartbeat speaks for the client c.
func (f *fixture) depart(s *conn, goodbye bool) {
	f.NoteDeparture(s, "G", cmp.Or(f.MemberID("G", s), "c"), goodbye)
	f.Unregister(s, "", "G")
	f.notifyChanged()
	f.awaitNotes()
}

// stopAtFollower is a goodbye at a broker that becomes master afterwards.
func (f *fixture) stopAtFollower(s *conn) {
	f.Demote()
	f.depart(s, true)
	f.Start()
}

func (f *fixture) awaitNotes() {
	f.Clock.Advance(time.Second)
	if f.Journal.Active() != nil {
		f.PutGroup("Other")
	}
}

func TestNextMasterKnowsHowARunHasEnded(t *testing.T) {
	for name, c := range map[string]struct {
		live            func(f *fixture)
		stopped, single bool
	}{
		"stopped before a round": {func(f *fixture) { f.depart(f.arrive("c", "T"), true) }, true, true},
		"killed before a round":  {func(f *fixture) { f.depart(f.arrive("c", "T"), false) }, false, true},
		"stopped after a round": {func(f *fixture) {
			s := f.arrive("c", "T")
			f.notePresence()
			f.depart(s, true)
		}, true, true},
		"begun at the former master": {func(f *fixture) {
			f.arrive("c", "T")
			f.Commit(state.OffsetPut("G", "T", 0, 0))
			next := f.replica()
			next.depart(next.arrive("c", "T"), true)
		}, true, true},
		"begun again, and lost with the master": {func(f *fixture) {
			f.depart(f.arrive("c", "T"), true)
			f.notePresence()
			f.awaitNotes()
			f.arrive("c", "T")
		}, false, false},
		"seen by two masters": {func(f *fixture) {
			next := f.replica()
			s, same := f.arrive("c", "T"), next.arrive("c", "T")
			f.depart(s, true)
			f.notePresence()
			next.depart(same, true)
			next.notePresence()
		}, true, true},
		"stopped during an election": {func(f *fixture) {
			s := f.arrive("c", "T")
			f.Demote()
			f.depart(s, true)
			f.notePresence()
			f.Start()
			f.notePresence()
		}, true, true},
		"stopped at a follower long ago": {func(f *fixture) {
			s := f.arrive("c", "T")
			f.Demote()
			f.depart(s, true)
			f.notePresence()
			f.notePresence()
			f.Start()
			f.notePresence()
		}, false, true},
		"killed after a stop that a follower has seen": {func(f *fixture) {
			next := f.replica()
			next.stopAtFollower(next.arrive("c", "T"))
			f.depart(f.arrive("d", "T"), false)
			next.notePresence()
		}, false, false},
		"stopped before its heartbeat to a restarted master": {func(f *fixture) {
			f.replica().depart(f.arrive("c", "T"), true)
		}, true, true},
		"lost before its heartbeat to a restarted master": {func(f *fixture) {
			f.replica().depart(f.arrive("c", "T"), false)
		}, false, true},
		"killed before a stranger unregisters": {func(f *fixture) {
			f.depart(f.arrive("d", "T"), false)
			f.replica().depart(&conn{}, true)
		}, false, true},
		"killed long before its id unregisters": {func(f *fixture) {
			f.depart(f.arrive("c", "T"), false)
			f.Clock.Advance(awaitTime)
			f.replica().depart(&conn{}, true)
		}, false, true},
		"stopped on a new connection": {func(f *fixture) {
			f.depart(f.arrive("c", "T"), false)
			f.depart(&conn{}, true)
		}, true, true},
		"a job's second run, stopped at a restarted master": {func(f *fixture) {
			f.depart(f.arrive("d", "T"), true)
			f.notePresence()
			f.replica().depart(f.arrive("c", "T"), true)
		}, true, false},
		"one of two stopped at a restarted master": {live: func(f *fixture) {
			f.arrive("c", "T")
			f.arrive("d", "T")
			f.replica().arrive("c", "T")
			next := f.replica()
			next.NoteDeparture(&conn{}, "G", "", true)
			next.depart(&conn{}, true)
		}},
		"stopped at the master, and lost at a follower": {func(f *fixture) {
			next := f.replica()
			s, same := f.arrive("c", "T"), next.arrive("c", "T")
			f.depart(s, true)
			next.depart(same, false)
		}, true, true},
		"begun again after a stop that a follower has seen": {live: func(f *fixture) {
			next := f.replica()
			next.stopAtFollower(next.arrive("c", "T"))
			f.depart(f.arrive("c", "T"), true)
			f.arrive("d", "T")
			next.notePresence()
		}},
		"outlived by a member that a follower has not seen": {live: func(f *fixture) {
			next := f.replica()
			s, other := next.arrive("c", "T"), f.arrive("d", "T")
			next.stopAtFollower(s)
			f.depart(other, false)
			next.notePresence()
		}},
		"begun again during an election, and killed": {live: func(f *fixture) {
			f.depart(f.arrive("c", "T"), true)
			f.notePresence()
			f.Demote()
			s := f.arrive("c", "T")
			f.Start()
			f.depart(s, false)
		}},
		"still online at the next master": {live: func(f *fixture) {
			next := f.replica()
			next.arrive("c", "T")
			f.depart(f.arrive("c", "T"), true)
			next.notePresence()
		}},
		"stopped after the clock was set back": {func(f *fixture) {
			f.arrive("c", "T")
			next := f.replica()
			s := next.arrive("c", "T")
			next.deps.Clock = clock.NewManual(f.Clock.Now().Add(-time.Hour))
			next.depart(s, true)
		}, true, false},
		"outlived by a member that the former master has not seen": {live: func(f *fixture) {
			next := f.replica()
			f.Demote()
			other := next.arrive("d", "T")
			f.Start()
			f.depart(f.arrive("c", "T"), true)
			next.depart(other, false)
		}},
		"never begun": {live: func(f *fixture) { f.depart(&conn{}, true) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.PutGroup("G")
			c.live(f)
			f.awaitNotes()
			run := f.replica().LastRun("G")
			check.Equal(t, "stopped", run.Stopped, c.stopped)
			check.Equal(t, "single", run.Single, c.single)
		})
	}
}

func TestNextMasterKnowsThatAReleaseWasReplaced(t *testing.T) {
	f := newFixture(t)
	f.deps.Level = func() format.Level { return format.Level6 }
	f.deps.FirstOffsets = func(string, body.ConsumeFromWhere) (none state.Starts) { return none }
	f.PutGroup("G")
	former := f.arrive("c", "T")
	f.arrive("d", "U")
	check.Equal(t, "separate while both run", f.LastSubscription("G", "T").Separate, true)
	f.depart(former, true)
	check.Equal(t, "separate afterwards", f.replica().LastSubscription("G", "T").Separate, false)
}

func TestLateGoodbyeKeepsTheRestOfTheNote(t *testing.T) {
	f := newFixture(t)
	f.PutGroup("G")
	f.Commit(state.OffsetPut("G", "U", 0, 0))
	beat := consumer("c", "G", tag("T", "*", 1))
	beat.ConsumerDataSet[0].MessageModel = body.Broadcasting
	s := f.join(beat)
	f.notePresence()
	next := f.replica()
	next.depart(s, true)
	prints(t, "true true true", next.LastRun("G").Stopped, next.HasLeft("G", "U"), next.Broadcasts("G"))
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
	check.Equal(t, "stopped", f.LastRun("G").Stopped, false)
}
