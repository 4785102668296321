package position

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// reset returns a position with a pending reset, which has found one member that was served three more messages.
func reset(from, to int64) (*Machine, LastReset) {
	m := at(to)
	m.Target = to
	fence := NewFence([]string{found.ClientID})
	return m, LastReset{Exists: true, Trail: NewTrail(from, to, 0), Served: from + 3, Fence: fence}
}

func TestPullsAfterAReset(t *testing.T) {
	type step struct {
		pull Pull
		want string
	}
	push := func(from Sender, offset, commit int64) Pull { return Pull{From: from, Offset: offset, Commit: commit} }
	lite := func(from Sender, offset int64) Pull { return push(from, offset, None) }
	const told, follows = "redirect 6", "end reset"
	for name, steps := range map[string][]step{
		"a push consumer":        {{push(found, 3, 2), told}, {push(found, 6, 6), follows}},
		"it misses the answers":  {{push(found, 3, 2), told}, {push(found, 3, 2), told}, {push(found, 3, 2), told}},
		"it is there by chance":  {{push(found, 6, 2), told}, {push(foundAgain, 6, 2), told}},
		"it keeps its buffer":    {{push(found, 3, 2), told}, {push(found, 6, 2), follows}},
		"it has restarted there": {{push(found, 6, 6), follows}},
		"a lite pull consumer":   {{lite(found, 6), told}, {lite(found, 6), follows}, {lite(found, 1), follows}},
		"it has reconnected":     {{lite(found, 3), told}, {lite(foundAgain, 3), told}},
		"it has its own offsets": {{lite(found, 3), told}, {lite(found, 3), follows}},
		"a later member":         {{lite(later, 6), follows}},
		"a job's checkpoint":     {{lite(later, 1), told + ", " + follows}, {lite(later, 1), follows}},
		"a broadcast":            {{Pull{From: found, Offset: 3, MayNotReturn: true}, told + ", " + follows}},
	} {
		m, last := reset(2, 6)
		for _, s := range steps {
			check.Equal(t, name, describe(m.Pull(s.pull, last)), s.want)
		}
	}
	m, last := reset(2, 0)
	check.Equal(t, "nothing lies before the start", describe(m.Pull(lite(found, 0), last)), follows)
	check.Equal(t, "the reading begins there", rangeOf(m.Reading), "0 0 0")
}

func TestAnIgnoredResetIsRememberedForAnHour(t *testing.T) {
	m, last := reset(2, 6)
	own := Pull{From: found, Offset: 3, Commit: None, Now: noon}
	m.Pull(own, last)
	check.Equal(t, "when it is told", m.Memory.WasResetIgnored(noon), false)
	m.Pull(own, last)
	m.Memory.ResetIsEnding()
	m.Memory.ResetHasEnded(true)
	check.Equal(t, "the reading", rangeOf(m.Reading), "6 6 6")
	check.Equal(t, "soon", m.Memory.WasResetIgnored(noon.Add(time.Hour-1)), true)
	check.Equal(t, "later", m.Memory.WasResetIgnored(noon.Add(time.Hour)), false)
	m.Reset(1, 1, Progress{})
	check.Equal(t, "after the next reset", m.Memory.IsZero(), true)
}

func TestTheEndOfAReset(t *testing.T) {
	m, _ := reset(2, 6)
	check.Equal(t, "a pop", describe(m.Pop()), "end reset")
	check.Equal(t, "pending before its record", m.IsResetPending(), true)
	m.Memory.ResetIsEnding()
	check.Equal(t, "pending after it", m.IsResetPending(), false)
	check.Equal(t, "a further pop", describe(m.Pop()), "")
	m.Memory.ResetHasEnded(false)
	check.Equal(t, "pending after a failure", m.IsResetPending(), true)
	check.Equal(t, "the next pull", describe(m.Pull(Pull{From: found, Offset: 8}, LastReset{})), "end reset")

	m.Memory.ResetIsEnding()
	m.Target = 7
	check.Equal(t, "another target is pending", m.IsResetPending(), true)
	check.Equal(t, "and is told", describe(m.Pull(Pull{From: found, Offset: 8}, LastReset{})), "redirect 7")
	m.Memory.ResetHasEnded(true)
	check.Equal(t, "the older end leaves its memory", m.Memory.IsZero(), false)
}

func TestCommitsAfterAReset(t *testing.T) {
	// followed returns the effects of a commit after a reset from one offset to another, and a pull of two messages.
	followed := func(from, to int64, c Commit, change func(*Machine)) Effects {
		m, last := reset(from, to)
		m.Target = None
		m.served(to, to+2)
		if change != nil {
			change(m)
		}
		return m.Commit(c, last)
	}
	pending, last := reset(2, 6)
	by := func(from Sender, offset int64) Commit { return Commit{From: from, Offset: offset} }
	table{
		"while it is pending":       {pending.Commit(by(tool, 9), last), "ignore"},
		"written after it":          {pending.Store(9, true), "ignore"},
		"an old offset":             {followed(2, 6, by(found, 2), nil), "ignore"},
		"one from the buffer":       {followed(2, 6, by(found, 5), nil), "ignore"},
		"one that no buffer holds":  {followed(2, 6, by(found, 1), nil), ""},
		"an expired one":            {followed(2, 6, by(found, 1), func(m *Machine) { m.Queue.Min = 2 }), "ignore"},
		"a new one":                 {followed(2, 6, by(found, 8), nil), ""},
		"after a seek":              {followed(2, 6, by(found, 3), func(m *Machine) { m.served(3, 4) }), ""},
		"in the pull of a seek":     {followed(2, 6, Commit{From: found, Offset: 3, PullsThere: true}, nil), ""},
		"once the group has left":   {followed(2, 6, by(found, 3), func(m *Machine) { m.Offset = 7 }), ""},
		"of a later member":         {followed(2, 6, by(later, 3), nil), ""},
		"of a tool":                 {followed(2, 6, by(tool, 3), nil), ""},
		"ahead of a replay":         {followed(9, 1, by(found, 4), nil), "ignore"},
		"within the replay":         {followed(9, 1, by(found, 3), nil), ""},
		"without a note of a reset": {at(0).Commit(by(found, 3), LastReset{}), ""},
	}.check(t)
}

func TestABusyConsumerAtAFollowerGetsPastAReset(t *testing.T) {
	for name, queueMin := range map[string]int64{"at a stored target": 0, "at an expired one": 2} {
		m, last := reset(0, 1)
		m.Target = None
		m.expiredBelow(queueMin).served(1, 2)
		commit := func(offset int64) string { return describe(m.Commit(Commit{From: found, Offset: offset}, last)) }
		m.Report(2, 4, Optional{})
		check.Equal(t, name+", ahead of the report", commit(5), "ignore")
		check.Equal(t, name+", and again", commit(6), "ignore")
		m.Report(2, 8, Optional{})
		check.Equal(t, name+", after the next report", commit(9), "ignore, offset 5")
		m.Store(5, false)
		check.Equal(t, name+", no memory", m.Memory.IsZero(), true)
	}
}

func TestALateReportDoesNotOutlastTheNextPull(t *testing.T) {
	m, last := reset(9, 0)
	m.Target = None
	m.served(0, 2).Report(0, 9, Optional{})
	m.served(2, 4)
	check.Equal(t, "an old commit", describe(m.Commit(Commit{From: found, Offset: 9}, last)), "ignore")
}

func TestAConsumerIsStuckOnlyAtALeftOutMessageThatItWasServed(t *testing.T) {
	for name, c := range map[string]struct {
		served, commit int64
		want           string
	}{
		"it holds the message": {served: 9, commit: 2, want: "ignore, remind"},
		"it is past it":        {served: 9, commit: 6, want: "ignore"},
		"it has finished all":  {served: 2, commit: 2, want: "ignore"},
	} {
		m, last := reset(2, 2)
		last.Served = c.served
		last.LeftOutEnd = 6
		commit := Commit{From: found, Offset: c.commit, Now: time.Unix(1, 0)}
		m.Commit(commit, last)
		commit.Now = commit.Now.Add(longestPoll)
		check.Equal(t, name, describe(m.Commit(commit, last)), c.want)
	}
}

func TestOnlyWhatAFollowerWasAskedForExplainsACommitBeforeASkip(t *testing.T) {
	for lowest, want := range map[int64]string{6: "ignore", 2: ""} {
		m, last := reset(2, 6)
		m.Target = None
		m.Report(0, 7, some(lowest))
		check.Equal(t, "a commit of 3", describe(m.Commit(Commit{From: found, Offset: 3}, last)), want)
	}
}

func TestAReminderThatIsLostWithItsConnectionIsRepeated(t *testing.T) {
	m, last := reset(2, 6)
	for _, from := range []Sender{found, foundAgain} {
		commit := Commit{From: from, Offset: 2, Now: time.Unix(1, 0)}
		m.Commit(commit, last)
		commit.Now = commit.Now.Add(longestPoll)
		check.Equal(t, "the effects", describe(m.Commit(commit, last)), "ignore, remind")
		check.Equal(t, "the reminder", m.Memory.TakeReminder(from), some(6))
	}
}

func TestOnlyAStuckConsumerIsReminded(t *testing.T) {
	for name, c := range map[string]struct {
		target, commit int64
		between        func(*Machine, LastReset)
		want           string
	}{
		"stuck at a skipped message": {8, 4, nil, "ignore, remind"},
		"it has finished its buffer": {8, 5, nil, "ignore"},
		"stuck at the target":        {3, 3, nil, "ignore"},
		"a replay":                   {0, 4, nil, "ignore"},
		"it has been told": {8, 4, func(m *Machine, last LastReset) {
			m.Pull(Pull{From: found, Offset: 5, Commit: 4}, last)
		}, "ignore"},
		"the group has popped": {8, 4, func(m *Machine, _ LastReset) { m.Pop() }, "ignore"},
		"it has been reminded": {8, 4, func(m *Machine, _ LastReset) {
			check.Equal(t, "another consumer's reminder", m.Memory.TakeReminder(later), Optional{})
			check.Equal(t, "the reminder", m.Memory.TakeReminder(found), some(8))
		}, "ignore"},
		"another has had the queue": {8, 4, func(m *Machine, last LastReset) {
			m.Commit(Commit{From: later, Offset: 4, Now: noon}, last)
		}, "ignore"},
	} {
		m, last := reset(2, c.target)
		commit := func(after time.Duration) string {
			return describe(m.Commit(Commit{From: found, Offset: c.commit, Now: noon.Add(after)}, last))
		}
		check.Equal(t, name+", at first", commit(0)+" "+commit(longestPoll-1), "ignore ignore")
		if c.between != nil {
			c.between(m, last)
		}
		check.Equal(t, name, commit(longestPoll), c.want)
	}
}

func TestWhatAMoveReports(t *testing.T) {
	from := func(offset int64, leased ...int64) Progress {
		return Progress{From: offset, HasStarted: true, Leased: leased}
	}
	owed := func(offset int64) *Machine {
		m := at(None)
		m.Owed = offset
		return m
	}
	table{
		"a skip":           {at(2).Reset(6, 6, from(2)), "rewind 2, reset 2 6, offset 6, target 6"},
		"a replay":         {at(6).Reset(2, 2, from(6)), "rewind 2, offset 2, target 2"},
		"a dead letter":    {at(2).Reset(3, 2, from(2)), "rewind 2, offset 3, target 3"},
		"in doubt":         {at(2).doubting(AnyOffset).Reset(2, 2, from(2)), "rewind 2, offset 2, target 2, end doubt"},
		"beyond the queue": {at(2).Leave(12, from(2)), "rewind 2, reset 2 10"},
		"past expired":     {at(2).expiredBelow(4).Leave(6, from(2)), "rewind 4, retention 2 4, reset 2 6"},
		"with leases":      {at(1).Leave(9, from(7, 5, 1, 2)), "rewind 7, reset 7 9, reset 1 3, reset 5 6"},
		"between leases":   {at(1).Leave(2, from(7, 5, 1, 2)), "rewind 2, reset 1 2"},
		"a new group":      {at(None).Leave(6, Progress{From: None}), "rewind 0, started-later 0 6"},
		"a new queue":      {owed(2).Leave(6, Progress{From: 2}), "rewind 2, started-later 0 2, reset 2 6"},
		"a subscriber": {
			owed(1).expiredBelow(3).Leave(6, Progress{From: None}), "rewind 3, retention 1 3, started-later 0 6",
		},
		"an undone skip":   {at(6).Undo(2, 6, from(6)), "rewind 2, offset 2, target 2"},
		"an idle undoing":  {at(2).Undo(2, 2, from(2)), "rewind 2, offset 2, target 2"},
		"an undone replay": {at(2).Undo(6, 2, from(2)), "restore 2, offset 6, target 6"},
		"the same, expired": {
			at(2).expiredBelow(8).Undo(6, 2, from(2)), "restore 2, retention 6 8, offset 8, target 8",
		},
		"a start":               {owed(1).expiredBelow(3).Start(5, true), "retention 1 3, started-later 0 5"},
		"a jump":                {at(2).Jump(4, 7), "seek 4 7"},
		"after a commit":        {at(5).Jump(4, 7), "seek 5 7"},
		"from expired messages": {at(2).expiredBelow(6).Jump(4, 7), "seek 6 7"},
		"without an offset":     {at(None).Jump(4, 7), ""},
	}.check(t)
}

func TestWhatAStoredCommitReports(t *testing.T) {
	table{
		"served messages":       {at(2).served(2, 5).Store(5, true), "offset 5"},
		"further ones":          {at(2).served(2, 5).Store(7, true), "seek 5 7, offset 7"},
		"beyond the queue":      {at(2).served(2, 5).Store(12, true), "seek 5 10, offset 12"},
		"read elsewhere":        {at(2).served(2, 5).Store(7, false), "offset 7"},
		"before the first pull": {at(2).Store(7, true), "offset 7"},
		"the first offset":      {at(None).served(2, 5).Store(7, true), "offset 7"},
		"expired messages":      {at(2).expiredBelow(4).Store(7, true), "retention 2 4, offset 7"},
	}.check(t)
}

func TestATrailSpansItsResets(t *testing.T) {
	trail := NewTrail(4, 9, 1).Then(NewTrail(9, 2, 2)).Then(NewTrail(2, 6, 3))
	check.Equal(t, "the trail", trail, Trail{Low: 2, New: 6, TimeMs: 3})
}
