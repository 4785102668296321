package mirror

import (
	"context"
	"math"
)

// loss counts the messages of a source queue that have no copy and will get none.
type loss struct {
	Expired int64 `json:"expired,omitempty"` // Deleted at the source before they were read.
	Skipped int64 `json:"skipped,omitempty"` // Left out with -skip.
}

func (l loss) total() int64 { return l.Expired + l.Skipped }

// handled counts what has become of the source's messages. It is only reported. A message that
// is read again, after a queue has lost its tail, counts again.
type handled struct {
	Copies   int64 `json:"copies,omitempty"`
	Filtered int64 `json:"filtered,omitempty"` // Left out for their tags or their origin.
}

func (h *handled) add(more handled) {
	h.Copies += more.Copies
	h.Filtered += more.Filtered
}

// checkpoint states that every selected source message below Next has a copy below TargetEnd, or is
// counted in loss. It names the last message on each side, so that a queue that was cut and has
// grown again is noticed.
type checkpoint struct {
	Next      int64  `json:"next,omitempty"`
	StoredMs  int64  `json:"stored,omitempty"` // Store time of message Next-1, or 0 if unknown.
	CopiedEnd int64  `json:"copied,omitempty"` // The source offset after the last copied message.
	TargetEnd int64  `json:"end,omitempty"`
	TargetSum uint32 `json:"sum,omitempty"` // Fingerprint of message TargetEnd-1, or 0 if unknown.
	loss
}

func (c *checkpoint) setCopied(offset, storedMs int64) {
	c.Next = offset + 1
	c.StoredMs = storedMs
	c.CopiedEnd = offset + 1
}

func (c *checkpoint) setTarget(r *record) {
	c.TargetEnd = r.offset + 1
	c.TargetSum = fingerprint(r.props)
}

// matchesSource checks a page that was read from Next-1. An expired message counts as a match.
func (c *checkpoint) matchesSource(p page) bool {
	r := p.at(c.Next - 1)
	sameMessage := r == nil || c.StoredMs == 0 || r.storedMs == c.StoredMs
	return c.Next <= p.end && sameMessage
}

// pair is a source queue, its destination, and the progress between them.
type pair struct {
	checkpoint
	queue          queueID
	source, target reader
	handled        handled // Since the pair was made.
	// filters, which may be nil, reports whether a source message is left out without being a loss.
	filters func(*record) bool
}

// truncation tells which queues no longer matched a checkpoint.
type truncation struct{ source, target bool }

// align brings a checkpoint of any age up to date with the contents of both queues. It writes to
// neither, and can be repeated after an error.
func (p *pair) align(ctx context.Context) (cut truncation, _ error) {
	intact, err := p.targetIntact(ctx)
	if err == nil && !intact {
		err = p.rewindToTarget(ctx)
		cut.target = err == nil
	}
	if err != nil {
		return cut, err
	}
	var oldest record
	oldest.offset, err = scan(ctx, p.source, 0, math.MaxInt64, func(r *record) (bool, error) {
		oldest.storedMs = r.storedMs
		return false, nil
	})
	if err != nil {
		return cut, err
	}
	if err := p.followCopies(ctx, oldest.offset); err != nil {
		return cut, err
	}
	if intact, err = p.sourceIntact(ctx, p.checkpoint); err == nil && !intact {
		err = p.rewindToSource(ctx, oldest.storedMs)
		cut.source = err == nil
	}
	return cut, err
}

func (p *pair) targetIntact(ctx context.Context) (bool, error) {
	if p.TargetEnd == 0 {
		return true, nil
	}
	got, err := p.target.read(ctx, p.TargetEnd-1, 1)
	r := got.at(p.TargetEnd - 1)
	sameMessage := r == nil || p.TargetSum == 0 || fingerprint(r.props) == p.TargetSum
	return p.TargetEnd <= got.end && sameMessage, err
}

func (p *pair) sourceIntact(ctx context.Context, c checkpoint) (bool, error) {
	if c.Next == 0 {
		return true, nil
	}
	got, err := p.source.read(ctx, c.Next-1, 1)
	return c.matchesSource(got), err
}

// followCopies advances over the copies made since the checkpoint. It ignores duplicates, and
// copies whose predecessor is missing at the target but still exists at the source.
func (p *pair) followCopies(ctx context.Context, sourceStart int64) error {
	_, err := scan(ctx, p.target, p.TargetEnd, math.MaxInt64, func(r *record) (bool, error) {
		if h, ok := r.origin.from(p.queue); ok && h.after <= max(p.Next, sourceStart) && p.Next <= h.offset {
			missing := max(0, h.after-p.Next) // Neither side has these messages now.
			lost := p.total()
			p.loss = loss{max(p.Expired+missing, h.lost.Expired), max(p.Skipped, h.lost.Skipped)}
			p.handled.add(handled{1, max(0, h.offset-p.Next-(p.total()-lost))})
			p.setCopied(h.offset, h.storedMs)
		} else if r.isBareCopyFrom(p.queue.cluster) {
			if err := p.followBareCopy(ctx, r); err != nil {
				return false, err
			}
		}
		p.setTarget(r)
		return true, nil
	})
	return err
}

// rewindToTarget returns to the last copy that the target has kept.
func (p *pair) rewindToTarget(ctx context.Context) error {
	r, err := p.lastLinkedCopy(ctx, func(h hop) (bool, error) { return h.offset < p.Next, nil })
	if err != nil {
		return err
	}
	p.checkpoint = checkpoint{}
	if r != nil {
		h, _ := r.origin.from(p.queue)
		p.loss = h.lost // Later losses are counted again on the way.
		p.setCopied(h.offset, h.storedMs)
		p.setTarget(r)
	}
	return nil
}

// rewindToSource returns to the last copied message that the source has kept. The search ends at
// copies that are older than the source's oldest message, so a recreated topic costs one read.
func (p *pair) rewindToSource(ctx context.Context, oldestMs int64) error {
	tooOld := func(h hop) bool { return oldestMs == 0 || h.storedMs < oldestMs }
	r, err := p.lastLinkedCopy(ctx, func(h hop) (bool, error) {
		if tooOld(h) {
			return true, nil
		}
		return p.sourceIntact(ctx, checkpoint{Next: h.offset + 1, StoredMs: h.storedMs})
	})
	if err != nil {
		return err
	}
	p.Next = 0
	p.StoredMs = 0
	p.CopiedEnd = 0
	if r != nil {
		if h, _ := r.origin.from(p.queue); !tooOld(h) {
			p.setCopied(h.offset, h.storedMs)
		}
	}
	return nil
}

// lastLinkedCopy returns the last accepted copy below TargetEnd that does not follow a gap, or nil.
// A gap arises when the target loses its tail just before a send. At most one batch follows it, so
// it is enough to check the predecessors of a page of copies.
func (p *pair) lastLinkedCopy(ctx context.Context, accept func(hop) (bool, error)) (found *record, _ error) {
	var after int64
	linked := 0
	stop, err := findLast(ctx, p.target, p.TargetEnd, func(r *record) (bool, error) {
		h, ok := r.origin.from(p.queue)
		if !ok {
			return false, nil
		}
		if found == nil || h.offset+1 < after {
			found = nil
			linked = 0
			if ok, err := accept(h); !ok || err != nil {
				return false, err
			}
			found = r
			after = h.after
		}
		if h.offset+1 == after {
			after = h.after
			linked++
		}
		return after == 0 || linked > pageSize, nil
	})
	if stop == nil {
		return nil, err
	}
	return found, err
}
