package position

import (
	"testing"

	"pgregory.net/rapid"
)

// run is a world with its consumer, and the actions that a property test draws.
type run struct {
	*world
	consumer *client
	// safe is what a surviving replica has.
	safe checkpoint
}

var kinds = rapid.SampledFrom([]kind{java5Push, java4Push, litePull})

func (r *run) members() []string { return []string{r.consumer.ClientID} }

func (r *run) drawOffset(t *rapid.T) int64 {
	return rapid.Int64Range(r.Queue.Min, r.Queue.End).Draw(t, "offset")
}

// replicate gives the surviving replica the whole log.
func (r *run) replicate() {
	r.confirm()
	r.safe = checkpoint{r.Stored, r.Queue, r.last, r.undoTo}
}

func (r *run) restartConsumer(t *rapid.T) {
	r.consumer.commit(r.world)
	r.consumer = r.start(kinds.Draw(t, "kind"))
}

func (r *run) changeMaster(t *rapid.T, followsLoss bool) {
	r.failOver(rapid.Bool().Draw(t, "keeps its reading"), followsLoss)
	r.connections++
	r.consumer.Conn = r.connections
}

// lose takes the log back. The messages that survive keep what the consumers have had of them.
func (r *run) lose(t *rapid.T) {
	r.fates = r.fates[:r.safe.queue.End]
	for i := range r.fates {
		f := &r.fates[i]
		f.wasLeftOut = f.wasLeftOut || f.wasEverReported // The consumer may have followed a reset that is now lost.
	}
	r.Stored, r.Queue, r.last, r.undoTo = r.safe.Stored, r.safe.queue, r.safe.last, r.safe.undoTo
	r.order = None
	r.changeMaster(t, true)
	r.replicate()
}

// isSettled reports whether the broker has no reason to redirect the next pull, as it has on Apache RocketMQ too.
func (r *run) isSettled() bool { return r.Target == None && r.Doubt.IsZero() }

// isAtKnownLimit reports whether a lite pull consumer still commits offsets from before it was
// moved. The master sees through a second move or an accident at that time by Stored.SentBack,
// which this model does not store.
func (r *run) isAtKnownLimit() bool { return r.consumer.commitsOldOffsets }

func (r *run) actions() map[string]func(*rapid.T) {
	onlyIf := func(t *rapid.T, applies bool) {
		if !applies {
			t.Skip()
		}
	}
	return map[string]func(*rapid.T){
		"send": func(t *rapid.T) {
			for range rapid.IntRange(1, 4).Draw(t, "messages") {
				r.send()
			}
		},
		"pull":      func(*rapid.T) { r.consumer.pull(r.world) },
		"consume":   func(*rapid.T) { r.consumer.consume() },
		"commit":    func(*rapid.T) { r.consumer.commit(r.world) },
		"work":      func(*rapid.T) { r.work() },
		"confirm":   func(*rapid.T) { r.confirm() },
		"replicate": func(*rapid.T) { r.replicate() },
		"restart":   r.restartConsumer,
		"reset":     func(t *rapid.T) { r.reset(r.drawOffset(t), r.members()) },
		"failover": func(t *rapid.T) {
			onlyIf(t, !r.isAtKnownLimit() || !r.Memory.HasSentBack())
			r.changeMaster(t, false)
		},
		"loss": func(t *rapid.T) {
			isKnownReader := r.safe.Offset != None || !r.safe.Doubt.IsZero()
			onlyIf(t, isKnownReader && !r.isAtKnownLimit())
			r.lose(t)
		},
		"suspend or resume": func(t *rapid.T) {
			onlyIf(t, r.consumer.kind != litePull)
			r.consumer.isSuspended = !r.consumer.isSuspended
		},
		"a stuck consumer is skipped past its message": func(t *rapid.T) {
			c := r.consumer
			onlyIf(t, c.kind != litePull && len(c.buffer) > 0 && !c.isSuspended && r.isSettled())
			onlyIf(t, c.next == r.Reading.Delivered()) // A new master has not seen its pulls.
			c.isStuck = true
			r.reset(c.buffer[0]+1, r.members())
			for range 6 {
				r.work()
			}
			if c.isStuck {
				t.Fatalf("the consumer is still stuck")
			}
		},
		"undo": func(t *rapid.T) {
			onlyIf(t, r.undoTo != None && r.undoTo <= r.Queue.End)
			r.undo(r.members())
		},
		"recreate": func(t *rapid.T) {
			isKnownReader := r.Offset != None || r.Reading.Next != None
			onlyIf(t, isKnownReader && !r.isAtKnownLimit())
			r.recreate()
			r.replicate()
		},
		"expire": func(t *rapid.T) {
			r.Queue.Min = r.drawOffset(t)
			r.replicate()
		},
		"seek": func(t *rapid.T) {
			onlyIf(t, r.consumer.kind == litePull && r.isSettled())
			offset := r.drawOffset(t)
			r.expectChoice(offset)
			r.consumer.seek(r.world, offset)
		},
		"a tool sets the offset of the stopped group": func(t *rapid.T) {
			onlyIf(t, r.Target == None)
			r.consumer.commit(r.world)
			offset := r.drawOffset(t)
			r.expectChoice(offset)
			r.commit(Commit{From: tool, Offset: offset, IsOfTool: true})
			r.consumer = r.start(kinds.Draw(t, "kind"))
		},
	}
}

// work is a round of a healthy consumer.
func (r *run) work() {
	r.consumer.endPause()
	r.consumer.pull(r.world)
	r.consumer.consume()
	r.consumer.consume()
	r.consumer.commit(r.world)
}

// finish lets the consumer catch up, and judges the fate of each message.
func (r *run) finish() {
	for range 20 {
		r.send()
	}
	r.consumer.isSuspended = false
	for range r.Queue.End + 10 {
		r.work()
	}
	if r.Offset != r.Queue.End {
		r.t.Fatalf("the group stays at %d of %d", r.Offset, r.Queue.End)
	}
	for offset, f := range r.fates {
		if !f.wasServed && !f.isReported && !f.wasLeftOut {
			r.t.Fatalf("message %d is skipped without a report", offset)
		}
		isOrdered := r.order != None && int64(offset) >= max(r.order, r.Queue.Min)
		if isOrdered && !f.wasServedSinceOrder {
			r.t.Fatalf("message %d is not served after a move to %d", offset, r.order)
		}
	}
}

func TestNoRunSkipsAMessageSilentlyOrIgnoresAMove(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := &run{world: newWorld(t)}
		r.consumer = r.start(kinds.Draw(t, "kind"))
		r.replicate()
		t.Repeat(r.actions())
		r.finish()
	})
}
