package position

import (
	"time"

	"pgregory.net/rapid"
)

// world is the model of a broker group with one queue. It drives a Machine as package offset does.
type world struct {
	Machine
	t    *rapid.T
	now  time.Time
	last LastReset
	// undoTo is the offset at which the last reset has found the group, or None if that cannot be undone.
	undoTo int64
	// isEnding is set while the log has not confirmed the end of a reset.
	isEnding    bool
	connections int
	// lastPuller is the connection of the last pull that this master has answered.
	lastPuller any

	// fates has an entry for each offset of the present queue.
	fates []fate
	// order is the offset of the last deliberate move, or None if an accident has overtaken it.
	order int64
}

// fate is what has become of a message.
type fate struct {
	wasServed bool
	// isReported is set while the account has the message, and wasEverReported stays.
	isReported, wasEverReported bool
	// wasLeftOut is set if an application or a tool has chosen to pass the message.
	wasLeftOut bool
	// wasServedSinceOrder is set if it was served after the last deliberate move.
	wasServedSinceOrder bool
}

func newWorld(t *rapid.T) *world {
	m := Machine{Stored: Stored{Target: None}, Reading: Unread}
	return &world{Machine: m, t: t, now: time.Unix(1e9, 0), undoTo: None, order: None}
}

func (w *world) send() {
	w.fates = append(w.fates, fate{})
	w.Queue.End++
}

// confirm lets the log catch up. Any further record has that effect too.
func (w *world) confirm() {
	if w.isEnding {
		w.isEnding = false
		w.Target = None
		w.Memory.ResetHasEnded(true)
	}
}

func (w *world) apply(e Effects) {
	if e.Offset.IsSet || e.EndDoubt || !e.Doubt.IsZero() {
		w.confirm()
	}
	for offset := e.Rewind.Offset; e.Rewind.IsSet && offset < w.Queue.End; offset++ {
		w.fates[offset].isReported = false
	}
	for _, skip := range e.Skips {
		for offset := skip.Begin; offset < min(skip.End, w.Queue.End); offset++ {
			w.fates[offset].isReported = true
			w.fates[offset].wasEverReported = true
		}
	}
	if e.Offset.IsSet {
		w.Offset = e.Offset.Offset
		w.Owed = w.Offset
	}
	if e.Target.IsSet {
		w.Target = e.Target.Offset
	}
	if e.EndDoubt {
		w.Doubt = Doubt{}
		w.Memory.DoubtHasEnded()
	} else if !e.Doubt.IsZero() {
		w.Doubt = e.Doubt
	}
	if e.EndReset {
		w.isEnding = true
		w.Memory.ResetIsEnding()
	}
}

// carryOut applies the effects of a pull or a commit, whose offset takes the way of any commit.
func (w *world) carryOut(e Effects) {
	offset := e.Offset
	e.Offset = Optional{}
	w.apply(e)
	if offset.IsSet {
		w.apply(w.Store(offset.Offset, false))
	}
}

// pull returns where the consumer must go on. Unless it is moved there, it gets the messages before that offset.
func (w *world) pull(from Sender, offset, commit int64) (next int64, moved bool) {
	e := w.Pull(Pull{From: from, Offset: offset, Commit: commit, Now: w.now}, w.last)
	w.carryOut(e)
	if commit != None && !e.Redirect.IsSet {
		w.commit(Commit{From: from, Offset: commit, PullsThere: commit == offset})
	}
	a := Answer{Offset: offset, Next: min(offset+batchSize, w.Queue.End), Min: w.Queue.Min}
	switch {
	case e.Redirect.IsSet:
		a.Next = e.Redirect.Offset
		a.Moved = true
	case offset > w.Queue.End:
		a.Moved = true
	case offset < w.Queue.Min:
		a.Next = w.Queue.Min
	default:
		w.serve(offset, a.Next)
	}
	if jumpedFrom := w.Reading.Serve(a); jumpedFrom.IsSet && w.lastPuller == from.Conn {
		w.apply(w.Jump(jumpedFrom.Offset, offset))
	}
	w.lastPuller = from.Conn
	return a.Next, a.Moved || offset < w.Queue.Min
}

func (w *world) serve(begin, end int64) {
	if begin < min(end, w.order) {
		w.t.Fatalf("message %d is served after a move to %d", begin, w.order)
	}
	for offset := begin; offset < end; offset++ {
		w.fates[offset].wasServed = true
		w.fates[offset].wasServedSinceOrder = true
	}
}

// commit returns the reminder that the sender gets, if any.
func (w *world) commit(c Commit) (reminder Optional) {
	c.Now = w.now
	e := w.Commit(c, w.last)
	w.carryOut(e)
	if !e.Ignore {
		w.apply(w.Store(c.Offset, w.lastPuller == c.From.Conn))
	}
	if e.Remind {
		return w.Memory.TakeReminder(c.From)
	}
	return Optional{}
}

// expect notes a deliberate move.
func (w *world) expect(offset int64) {
	w.order = offset
	for i := range w.fates {
		w.fates[i].wasServedSinceOrder = false
	}
}

// expectChoice notes a move that needs no report, because its author knows what it leaves out.
func (w *world) expectChoice(offset int64) {
	w.expect(offset)
	for i := range offset {
		w.fates[i].wasLeftOut = true
	}
}

func (w *world) progress() Progress { return Progress{From: w.Owed, HasStarted: w.Offset != None} }

// noteMove writes the note of a reset or of its undoing.
func (w *world) noteMove(from, to int64, members []string) {
	trail := NewTrail(from, to, w.now.UnixMilli())
	if w.last.Exists && w.last.New == w.Offset {
		trail = w.last.Then(trail)
	}
	w.last = LastReset{Exists: true, Trail: trail, Served: w.Reading.Delivered(), Fence: NewFence(members)}
}

func (w *world) reset(target int64, members []string) {
	w.confirm()
	w.undoTo = max(w.Owed, w.Queue.Min)
	w.noteMove(w.undoTo, target, members)
	w.apply(w.Reset(target, target, w.progress()))
	w.expect(target)
}

func (w *world) undo(members []string) {
	w.confirm()
	target := max(w.undoTo, w.Queue.Min)
	w.noteMove(w.last.New, target, members)
	e := w.Undo(w.undoTo, w.Owed, w.progress())
	w.apply(e)
	for offset := e.Restore.Offset; e.Restore.IsSet && offset < min(w.undoTo, w.Queue.End); offset++ {
		w.fates[offset].wasLeftOut = true // The account brings back what it had of them.
	}
	w.undoTo = None
	w.expect(target)
}

// recreate deletes the topic with its rows, and creates it again.
func (w *world) recreate() {
	w.confirm()
	w.Machine = Machine{Stored: Stored{Offset: None, Target: None, Doubt: w.Delete().Doubt}, Reading: Unread}
	w.fates = nil
	w.last = LastReset{}
	w.undoTo = None
	w.order = None
}

// failOver loses the end of a reset that is not confirmed. The new master may have served the group before.
func (w *world) failOver(keepsReading, followsLoss bool) {
	w.isEnding = false
	w.lastPuller = nil
	if !keepsReading {
		w.Reading = Unread
	}
	w.apply(w.Lead(followsLoss))
}

// checkpoint is a state of the log, to which a loss takes the broker group back.
type checkpoint struct {
	Stored
	queue  Queue
	last   LastReset
	undoTo int64
}
