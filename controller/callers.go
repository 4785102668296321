package controller

import (
	"encoding/binary"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// waiter is a caller that waits for the quorum.
type waiter struct {
	done  func(Result, error)
	until int // ticks
	since time.Time
}

// read are callers whose read index is known.
type read struct {
	index   uint64
	waiters []waiter
}

// propose has the quorum carry out a command. done is called once, on the node's goroutine or the caller's, and must not
// block. Its errors: errNotLeader, errBusy, errTimeout; a refusal is in the Result.
func (n *node) propose(c Command, done func(Result, error)) {
	w := waiter{done: done, since: n.Clock.Now()}
	if !n.current().Leading {
		done(Result{}, errNotLeader)
	} else if !n.post(func() { n.start(c, w) }) {
		done(Result{}, errBusy)
	}
}

// proposal is a command and its caller.
type proposal struct {
	command Command
	waiter
}

// proposeAll is propose for commands that share one raft message and one sync on each member.
func (n *node) proposeAll(batch []proposal) {
	if len(batch) > 0 && !n.post(func() { n.startAll(batch) }) {
		for _, p := range batch {
			p.done(Result{}, errBusy)
		}
	}
}

func (n *node) start(c Command, w waiter) { n.startAll([]proposal{{c, w}}) }

func (n *node) startAll(batch []proposal) {
	if n.awaitsLevel() { // A broker would be recorded as an old one, or would take the quorum for that.
		batch = slices.DeleteFunc(batch, func(p proposal) bool {
			switch p.command.(type) {
			case *ApplyID, *Register:
				p.done(Result{}, errBusy)
				return true
			}
			return false
		})
	}
	first := n.seq + 1
	var entries []*pb.Entry
	for _, p := range batch[:min(len(batch), n.Pending-len(n.pending))] {
		n.seq++
		entries = append(entries, &pb.Entry{Data: encodeCommand(ticket{n.Seed, n.seq}, p.command)})
	}
	leading := n.leading
	if leading && len(entries) > 0 { // Raft refuses proposals during a transfer of leadership.
		leading = n.rn.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: &n.id, Entries: entries}) == nil
	}
	for i, p := range batch {
		switch {
		case !leading:
			p.done(Result{}, errNotLeader)
		case i >= len(entries):
			p.done(Result{}, errBusy)
		default:
			p.until = n.now + answerTicks
			n.pending[first+uint64(i)] = p.waiter
		}
	}
}

// read calls done, like propose, when the state is at least as new as everything that was committed before the call.
func (n *node) read(done func(error)) {
	w := waiter{done: func(_ Result, err error) { done(err) }}
	if !n.current().Leading {
		done(errNotLeader)
	} else if !n.post(func() { n.queueRead(w) }) {
		done(errBusy)
	}
}

func (n *node) queueRead(w waiter) {
	switch {
	case !n.leading:
		w.done(Result{}, errNotLeader)
	case len(n.newReads) >= n.Pending:
		w.done(Result{}, errBusy)
	default:
		w.until = n.now + answerTicks
		n.newReads = append(n.newReads, w)
	}
}

// askReadIndex asks once for all callers that have gathered.
func (n *node) askReadIndex() {
	if len(n.newReads) == 0 || n.readPause != nil {
		return
	}
	if pause := n.state.pause(readPause); pause > 0 {
		n.readPause = n.Clock.NewTimer(pause).C
	}
	n.seq++
	n.reads[n.seq] = n.newReads
	n.newReads = nil
	n.rn.ReadIndex(binary.BigEndian.AppendUint64(nil, n.seq))
}

func (n *node) finishReads() {
	n.settled = slices.DeleteFunc(n.settled, func(r read) bool {
		if r.index > n.applied {
			return false
		}
		fail(r.waiters, nil)
		return true
	})
}

func (n *node) finish(w waiter, res Result, err error) {
	if n.Proposed != nil {
		n.Proposed(n.Clock.Now().Sub(w.since), err)
	}
	w.done(res, err)
}

func fail(ws []waiter, err error) {
	for _, w := range ws {
		w.done(Result{}, err)
	}
}

// failAll lets every caller go.
func (n *node) failAll(err error) {
	for _, w := range n.pending {
		n.finish(w, Result{}, err)
	}
	clear(n.pending)
	for _, u := range n.upgrades {
		u.done(err)
	}
	n.upgrades = nil
	for _, ws := range n.reads {
		fail(ws, err)
	}
	clear(n.reads)
	for _, r := range n.settled {
		fail(r.waiters, err)
	}
	n.settled = nil
	fail(n.newReads, err)
	n.newReads = nil
}
