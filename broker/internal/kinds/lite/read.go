package lite

import (
	"errors"
	"fmt"
	"sync"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

const (
	// maxResultBytes is the size from which a pop reads no further message.
	maxResultBytes = 4 << 20
	// maxSkipped is the number of missing messages after which a pop proposes to pass over them.
	maxSkipped = 1024
	// maxPooledBytes bounds the buffers that are used again.
	maxPooledBytes = 256 << 10
)

// reading is what a pop has claimed and read.
type reading struct {
	// The End of a claim is the offset up to which it has been read, or 0.
	claims    []lmq.Claim
	finished  int  // the number of claims that have been read
	repeating bool // The claims are those of an earlier attempt.
	skipped   int
	damaged   map[int]int64 // the messages that were given up, by claim
	closed    bool          // The next message would make the reply too large.
	*buffers                // nil before the first message
}

type buffers struct {
	picks            []pick // by claim and offset
	records, scratch []byte
}

// pick is a message in buffers.records.
type pick struct {
	claim      int
	offset     int64
	start, end int
}

var bufferPool = sync.Pool{New: func() any { return new(buffers) }}

// Release implements delivery.Source.
func (p *pop) Release() {
	if len(p.claims) > 0 {
		p.m.Table.Release(p.claims, -1, nil)
	}
	if b := p.buffers; b != nil && cap(b.records)+cap(b.scratch) <= maxPooledBytes {
		b.picks = b.picks[:0]
		b.records = b.records[:0]
		bufferPool.Put(b)
	}
	p.reading = reading{}
}

func (p *pop) full() bool {
	if p.closed {
		return true
	}
	if p.buffers == nil {
		return false
	}
	skippedEnough := p.skipped >= maxSkipped && !p.starting()
	return len(p.picks) >= int(p.MaxMessages) || len(p.records) >= maxResultBytes || skippedEnough
}

// starting reports whether the pop looks for a group's first message in a lite topic. If it stopped before
// that, the group would be owed the remaining hidden messages.
func (p *pop) starting() bool {
	return p.finished < len(p.claims) && !p.claims[p.finished].Started() && len(p.claims[p.finished].Messages) == 0
}

// collect claims and reads lite topics until the pop is full. After brokerapi.ErrColdRead it can be
// called again. Any other error is that of a lite topic which cannot be read for now.
func (p *pop) collect() (unreadable error) {
	for ; !p.full(); p.finished++ {
		if p.finished == len(p.claims) {
			if p.repeating {
				break
			}
			claim, ok := p.m.Table.Claim(p.who)
			if !ok {
				break
			}
			p.claims = append(p.claims, claim)
		}
		if p.buffers == nil {
			p.buffers, _ = bufferPool.Get().(*buffers)
		}
		if err := p.read(&p.claims[p.finished]); errors.Is(err, brokerapi.ErrColdRead) {
			return err
		} else if err != nil {
			unreadable = fmt.Errorf("read the lite topic %s: %w", p.claims[p.finished].Name, err)
			p.skipped += maxSkipped / rocketmq.MaxPopMessages
		}
	}
	return unreadable
}

// read adds the messages of a claim.
func (p *pop) read(c *lmq.Claim) error {
	var buf [rocketmq.MaxPopMessages]queue.Unit
	c.End = max(c.End, c.From)
	for c.End < c.To && !p.full() {
		if p.skipped >= maxSkipped && !p.Call.MayBlock { // A long search is for the readers.
			return brokerapi.ErrColdRead
		}
		units := buf[:min(int64(int(p.MaxMessages)-len(p.picks)), c.To-c.End)]
		n, err := p.m.Table.ReadClaimed(c, c.End, units, !p.Call.MayBlock)
		switch {
		case errors.Is(err, vfs.ErrWouldBlock):
			return brokerapi.ErrColdRead
		case errors.Is(err, queue.ErrRange) && p.hasCopy(c):
			units[0] = queue.Unit{Phy: waiting.Gone}
			n = 1
		case errors.Is(err, queue.ErrRange): // The lite topic was trimmed or deleted.
			p.skipped++
			return nil
		case err != nil:
			return err
		}
		for i := 0; i < n && !p.full(); i++ {
			if err := p.readMessage(c, units[i]); err != nil || p.closed {
				return err
			}
			c.End++
		}
	}
	return nil
}

// readMessage adds the message at the End of a claim, unless it is lost, expired, hidden or spent.
func (p *pop) readMessage(c *lmq.Claim, u queue.Unit) (err error) {
	if c.IsSpent(c.End, p.maxAttempts, p.repeating) {
		p.skipped++
		return nil
	}
	var v message.View
	err = p.readRecord(c, u, &v)
	if errors.Is(err, journal.ErrDamaged) && c.Owes(c.End) {
		if p.damaged == nil {
			p.damaged = map[int]int64{}
		}
		p.damaged[p.finished]++
	}
	if errors.Is(err, journal.ErrLost) {
		p.skipped++
		return nil
	} else if err != nil {
		return err
	}
	if expired, emptied := p.m.Tables.Hidden(p.Parent, v.QueueID()); v.QueueOffset() < max(expired, emptied) {
		p.skipped++
		return nil
	}
	p.closed = len(p.picks) > 0 && len(p.records)+v.Size() > p.m.Config().MaxBatchBytes()
	if p.closed {
		return nil
	}
	p.picks = append(p.picks, pick{p.finished, c.End, len(p.records), len(p.records) + v.Size()})
	p.records = append(p.records, v.Bytes()...)
	c.Messages = append(c.Messages, c.End)
	return nil
}

// readRecord reads the message at the End of a claim from the log, or else from its copy. Its errors are those
// of journal.TryOriginal.
func (p *pop) readRecord(c *lmq.Claim, u queue.Unit, v *message.View) (err error) {
	isCopied := u.Phy < p.m.CommitLog.Min() && p.hasCopy(c)
	switch {
	case isCopied && !p.Call.MayBlock:
		return brokerapi.ErrColdRead
	case isCopied:
		q := p.m.Table.Reader(rocketmq.LiteQueue(p.Parent, c.Name))
		p.scratch, err = p.m.Copies.ReadUnread(q, c.End, p.scratch, v)
	case u.Phy == waiting.Gone || u.Filler() || p.m.Store.Deleted(u.Phy):
		return journal.ErrExpired
	default:
		p.scratch, err = p.m.Journal.TryOriginal(u.Phy, p.Call.MayBlock, p.scratch, v)
	}
	return err
}

// hasCopy reports whether the message at the End of a claim has a copy.
func (p *pop) hasCopy(c *lmq.Claim) bool {
	from, to := p.m.Copies.Span(rocketmq.LiteQueue(p.Parent, c.Name), 0, c.End)
	return from < to
}
