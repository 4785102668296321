package replica

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// Each condition changes one nanosecond after its limit.
func TestTimeLimitsOfALeader(t *testing.T) {
	const ms = time.Millisecond
	shrinks := func(l *Leader, end int64, now time.Time) bool { return len(l.Tick(end, now)) == 2 }
	unable := func(l *Leader, now time.Time) bool {
		l.Leave(3, 30)
		l.Tick(100, t0)
		return !l.Able(now)
	}
	invited := func(now time.Time) *Leader {
		l := three()
		l.Committed([]int64{1, 2}, 5)
		l.mustAck(t, 2, 20, 200, 200, t0)
		l.mustAck(t, 3, 30, 101, 200, t0)
		l.Tick(200, now)
		return l
	}
	for name, c := range map[string]struct {
		limit  time.Duration
		passed func(l *Leader, now time.Time) bool
	}{
		"rejoin": {1000 * ms, func(l *Leader, now time.Time) bool { delete(l.peers, 3); return shrinks(l, 100, now) }},
		"lost": {31 * ms, func(l *Leader,
			now time.Time) bool {
			l.Detach(3, 30, at(1))
			return shrinks(l, 100, now)
		}},
		"blocked": {500 * ms, func(l *Leader, now time.Time) bool {
			l.mustAck(t, 2, 20, 101, 101, now)
			l.mustAck(t, 3, 30, 100, 101, now)
			return shrinks(l, 101, now)
		}},
		"lag": {3000 * ms, func(l *Leader, now time.Time) bool {
			l.mustAck(t, 2, 20, 200, 200, now)
			l.mustAck(t, 3, 30, 101, 200, now)
			return shrinks(l, 200, now)
		}},
		"stuck":    {2000 * ms, unable},
		"hopeless": {300 * ms, func(l *Leader, now time.Time) bool { l.MinInSync = 3; return unable(l, now) }},
		"recent":   {200 * ms, func(_ *Leader, now time.Time) bool { return invited(now).proposed == nil }},
		"entering": {2000 * ms, func(_ *Leader, now time.Time) bool {
			l := invited(t0)
			l.mustAck(t, 3, 30, 199, 200, now)
			return l.Tick(200, now) == nil && l.proposed == nil
		}},
		"settle": {5000 * ms, func(l *Leader, now time.Time) bool {
			l.Leave(3, 30)
			l.Tick(100, t0)
			l.Unanswered(t0)
			l.Refused(now)
			return l.proposed == nil
		}},
	} {
		check.Equal(t, name+": at the limit", c.passed(three(), t0.Add(c.limit)), false)
		check.Equal(t, name+": after it", c.passed(three(), t0.Add(c.limit+1)), true)
	}
	for behind, want := range map[int64]bool{4 << 20: true, 4<<20 + 1: false} {
		l := three()
		l.Committed([]int64{1, 2}, 5)
		l.mustAck(t, 3, 30, 101, 101, t0)
		l.Tick(101+behind, t0)
		check.Equal(t, fmt.Sprint("invited from ", behind), l.proposed != nil, want)
	}
}

func TestLeaderIsCalmOnlyWhileNothingCanHappen(t *testing.T) {
	for name, change := range map[string]func(*Leader){
		"":          func(l *Leader) { l.Attach(4, 40, 100, 0, true, t0) },
		"leaving":   func(l *Leader) { l.Leave(3, 30) },
		"behind":    func(l *Leader) { l.peers[3].acked-- },
		"gone":      func(l *Leader) { l.peers[3].session = 0 },
		"absent":    func(l *Leader) { delete(l.peers, 3) },
		"outside":   func(l *Leader) { l.Attach(4, 40, 100, 0, false, t0) },
		"proposing": func(l *Leader) { l.proposed = l.set },
	} {
		l := three()
		check.Equal(t, "calm", l.Calm(100), true)
		change(l)
		check.Equal(t, name, l.Calm(100), name == "")
	}
}

func TestLeaderNamesLivesAndLagOfConnectedReplicas(t *testing.T) {
	l := three()
	l.Attach(4, 40, 99, 7, false, t0)
	l.Attach(5, 50, 100, 8, false, t0)
	l.Detach(5, 50, t0)
	check.Equal(t, "lives", fmt.Sprint(l.Lives([]int64{1, 2, 4, 5})), "map[4:7]")
	check.Equal(t, "behind", fmt.Sprint(l.Behind(100, at(5))), "map[2:0s 3:0s 4:5ms]")
}

func TestOnlyAReplicaThatNearsTheSetIsGaining(t *testing.T) {
	const end = 1 << 40
	l, estimate := three(), CatchUp{TimeLeft: time.Second}
	gaining := func(ms int) string {
		l.trackProgress(end, at(ms))
		return fmt.Sprint(l.gaining(map[int64]CatchUp{2: estimate, 4: estimate, 5: estimate, 6: {}}, at(ms)))
	}
	l.Attach(4, 40, 0, 0, false, t0)
	l.Attach(5, 50, 0, 0, true, t0)
	l.Attach(6, 60, 0, 0, false, t0)
	check.Equal(t, "beside a member, a learner and one that does not gain", gaining(0), "map[4:0s]")
	check.Equal(t, "without acknowledgements", gaining(30_000), "map[]")
	l.Attach(4, 41, 0, 0, false, at(40_000))
	check.Equal(t, "in a new connection", gaining(40_000), "map[4:40s]")
	l.Committed([]int64{1, 2, 3, 4}, 8)
	check.Equal(t, "in the set", gaining(41_000), "map[]")
	l.Committed([]int64{1, 2, 3}, 9)
	check.Equal(t, "outside again", gaining(42_000), "map[4:0s]")
	l.Detach(4, 41, at(43_000))
	check.Equal(t, "gone", gaining(43_000), "map[]")
}

func TestMemberThatIsBackIsNotRemoved(t *testing.T) {
	l := ruled(twoCopies, 1, 2, 3)
	l.Leave(2, 20)
	wants(t, l.Tick(200, t0))
	l.Attach(2, 21, 200, 0, false, t0)
	l.mustAck(t, 3, 30, 200, 200, t0)
	wants(t, l.Tick(200, t0))
	wants(t, l.proposed)
}

func TestSetWithoutTheZonesCountsItsCopies(t *testing.T) {
	l := ruled(election.Rule{MinInSync: 2, Copies: 2, MinZones: 2}, 1, 2, 3)
	l.mustAck(t, 2, 20, 200, 200, t0)
	check.Equal(t, "reach", l.reach(l.set, 2, onDisks(math.MaxInt64)), 200)
	wantWatermark(t, l, Unknown)
}

func TestFieldsOfFramesHaveLimits(t *testing.T) {
	for h, good := range map[hello]bool{
		{}: true, {Min: -1}: false, {Min: 1}: false, {LastEpoch: -1}: false, {Min: 1, End: 3, Tail: 2}: true,
		{Min: 1, End: 3, Tail: 3}: false, {End: math.MaxInt64, Tail: 256 << 20}: true, {Skipped: 1}: true,
		{End: math.MaxInt64, Tail: 256<<20 + 1}: false,
	} {
		var got hello
		check.Equal(t, fmt.Sprintf("%+v", h), got.decode(h.encode()[4:]) == nil && got == h, good)
	}
	wantError(t, "nothing skipped", new(hello).decode(append(new(hello).encode()[4:], make([]byte, 8)...)), errFrame)
	for w, good := range map[welcome]bool{
		{Verdict: begin}: true, {Verdict: refused}: true, {}: false, {Verdict: refused + 1}: false,
		{Verdict: begin, LastEpoch: -1}: false, {Verdict: begin, Offset: -1}: false, {Verdict: begin, Min: -1}: false,
		{Verdict: begin, Min: 1}: false,
	} {
		check.Equal(t, fmt.Sprintf("%+v", w), new(welcome).decode(w.encode()[4:]) == nil, good)
	}
	for part, good := range map[Epoch]bool{{0, 0}: true, {3, 9}: true, {-1, 0}: false, {4, 9}: false, {3, -1}: false,
		{3, 10}: false} {
		frame := dataFrame(data{Epoch: 3, Part: part, Offset: 9})
		check.Equal(t, fmt.Sprint(part), new(data).decode(frame[4:]) == nil, good)
	}
	for s, good := range map[snapshot]bool{
		{Size: 1}: true, {}: false, {Size: 1, Base: -1}: false, {Size: 1, Base: 1}: false, {Size: 1, At: 1}: false,
		{3, 9, 9, 3, Epoch{3, 8}, 1}: true, {3, 9, 9, 3, Epoch{3, 0}, 1}: true, {3, 9, 9, 3, Epoch{3, 9}, 1}: false,
		{3, 9, 9, 2, Epoch{3, 8}, 1}: false, {3, 9, 9, 3, Epoch{-1, 8}, 1}: false, {3, 9, 9, 3, Epoch{3, -1}, 1}: false,
		{3, 9, 9, 3, Epoch{0, 8}, 1}: false,
	} {
		check.Equal(t, fmt.Sprintf("%+v", s), new(snapshot).decode(s.encode()[4:]) == nil, good)
	}
	for _, c := range []chunk{{Offset: -1, Body: []byte{0}}, {}} {
		frame := make([]byte, 4+chunkHead+len(c.Body))
		c.putHeader(frame)
		wantError(t, fmt.Sprint(c), new(chunk).decode(frame[4:]), errFrame)
	}
	stream, frame := frames{limit: ackSize}, ackFrame(3, 0)
	refuse := func([]byte) error { return errEpoch }
	check.NoError(t, stream.add(frame[:5], refuse))
	wantError(t, "a frame in two parts", stream.add(frame[5:], refuse), errEpoch)
}

func TestConfiguredLearnerIsNeverReleased(t *testing.T) {
	l := three()
	l.Attach(4, 40, 100, 0, true, t0)
	l.holdBack(4, 50, 0)
	l.releaseHeldBack(100)
	check.Equal(t, "learner", l.peers[4].learner, true)
}
