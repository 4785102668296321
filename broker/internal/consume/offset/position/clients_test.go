package position

import (
	"fmt"
	"time"
)

// kind is an official client. They differ in how they take the answer that moves them.
type kind string

const (
	// java5Push drops its buffer, and commits the new offset at once.
	java5Push kind = "push of Java 5"
	// java4Push drops its buffer, and goes on committing its old offset during a pause. Go's client does the same.
	java4Push kind = "push of Java 4 or Go"
	// litePull keeps its buffer, and commits what its application polls from there. Its pulls commit nothing.
	litePull kind = "lite pull"
)

const (
	batchSize  = 2
	bufferSize = 4
)

// client is the model of the consumer that has the queue.
type client struct {
	kind kind
	Sender
	// next is the offset of its next pull, and offset the one that it commits.
	next, offset int64
	// buffer holds the offsets that it has pulled and not consumed.
	buffer []int64
	// commitsOldOffsets is set for a litePull that was moved, until it has consumed oldMessages and one more.
	commitsOldOffsets bool
	oldMessages       int
	// isPaused is set for a java4Push that will go on at next.
	isPaused bool
	// isSuspended is the application's choice, and isStuck means that the application fails its first message.
	isSuspended, isStuck bool
}

// start returns a new member, which begins at the group's offset.
func (w *world) start(k kind) *client {
	w.connections++
	c := &client{kind: k, Sender: Sender{Conn: w.connections, ClientID: fmt.Sprint("client", w.connections)}}
	c.offset = max(w.Offset, 0)
	c.next = c.offset
	return c
}

func (c *client) pull(w *world) {
	if c.isPaused || c.isSuspended || len(c.buffer) >= bufferSize {
		return
	}
	commit := int64(None)
	if c.kind != litePull && c.offset > 0 {
		commit = c.offset
	}
	next, moved := w.pull(c.Sender, c.next, commit)
	if moved {
		c.moveTo(next)
		return
	}
	for ; c.next < next; c.next++ {
		c.buffer = append(c.buffer, c.next)
	}
}

func (c *client) moveTo(offset int64) {
	c.next = offset
	if c.kind == litePull {
		c.commitsOldOffsets = true
		c.oldMessages = len(c.buffer)
		return
	}
	c.buffer = nil
	c.isStuck = false
	c.isPaused = c.kind == java4Push
	if !c.isPaused {
		c.offset = offset
	}
}

func (c *client) endPause() {
	if c.isPaused {
		c.isPaused = false
		c.offset = c.next
	}
}

func (c *client) consume() {
	if len(c.buffer) > 0 && !c.isStuck {
		c.offset = c.buffer[0] + 1
		c.buffer = c.buffer[1:]
		c.commitsOldOffsets = c.oldMessages > 0
		c.oldMessages = max(c.oldMessages-1, 0)
	}
}

// commit is the client's timer. A push consumer obeys a reminder, and Java's then resumes.
func (c *client) commit(w *world) {
	w.now = w.now.Add(5 * time.Second)
	reminder := w.commit(Commit{From: c.Sender, Offset: c.offset})
	if !reminder.IsSet || c.kind == litePull {
		return
	}
	if c.isSuspended && c.offset >= w.last.Served {
		w.t.Fatalf("a suspended consumer is reminded, although it has finished all that was served")
	}
	c.moveTo(reminder.Offset)
	c.endPause()
	c.isSuspended = false
}

// seek is for litePull.
func (c *client) seek(w *world, offset int64) {
	c.buffer = nil
	c.commitsOldOffsets = false
	c.oldMessages = 0
	c.next = offset
	c.offset = offset
	c.pull(w)
	c.commit(w)
}
