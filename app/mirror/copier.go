package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// verifyAfter is the time without a send after which the target is compared with the checkpoint
// again. In such a pause, the target can fail over and lose copies without any request failing.
const verifyAfter = 100 * time.Millisecond

var (
	errSourceChanged = errors.New("the source queue does not match the checkpoint")
	errTargetChanged = errors.New("the target queue does not match the checkpoint")
)

// counters holds the totals of a shard.
type counters struct {
	copied, bytes, filtered, expired, truncations, failures atomic.Int64
}

// copier copies one queue. It is not safe for concurrent use.
type copier struct {
	pair
	rules rules
	// send returns the offset of the first item, or -1 if the target has it in another queue.
	send   func(context.Context, batch) (int64, error)
	now    func() time.Time
	log    *zap.Logger
	counts *counters

	aligned     bool      // No request has failed since the last alignment.
	verified    time.Time // When the target was last known to match the checkpoint.
	singleUntil int64     // Messages below this offset are sent one by one.
	doubtUntil  int64     // Messages below this offset may have been sent before the last alignment.
	pendingMs   int64     // Store time of the message that the copier has reached; 0 at the end.
}

// step copies one page, and reports whether the source has more.
func (c *copier) step(ctx context.Context) (more bool, err error) {
	defer func() { c.aligned = err == nil }()
	if !c.aligned {
		if err := c.realign(ctx); err != nil {
			return false, err
		}
	}
	p, err := c.readSource(ctx)
	if err != nil {
		return false, err
	}
	if err := c.copyRecords(ctx, p.records); err != nil {
		return false, err
	}
	c.passExpired(p.next)
	if c.Next >= p.end {
		c.pendingMs = 0
	}
	return c.Next < p.end, nil
}

func (c *copier) realign(ctx context.Context) error {
	before := c.Next
	c.filters = func(r *record) bool { return !c.rules.selects(r) && !slices.Contains(c.rules.skip, r.offset) }
	cut, err := c.align(ctx)
	c.doubtUntil = c.Next + pageSize // The send may also have been that of another instance.
	if cut.source || cut.target {
		c.counts.truncations.Add(1)
		c.log.Warn("a queue has lost its newest messages or was recreated; resuming after the last common message",
			zap.Bool("source", cut.source), zap.Bool("target", cut.target),
			zap.Int64("previousOffset", before), zap.Int64("offset", c.Next))
	}
	return err
}

// readSource reads from Next on. The read overlaps the previous one, to verify the checkpoint.
func (c *copier) readSource(ctx context.Context) (page, error) {
	p, err := c.source.read(ctx, max(0, c.Next-1), pageSize)
	switch {
	case err != nil:
		return p, err
	case !c.matchesSource(p):
		return p, errSourceChanged
	case p.next == c.Next && c.Next < p.end: // One large message has filled the page.
		return c.source.read(ctx, c.Next, pageSize)
	}
	return p, nil
}

func (c *copier) copyRecords(ctx context.Context, records []record) error {
	for i := range records {
		r := &records[i]
		if r.offset < c.Next {
			continue
		}
		c.passExpired(r.offset)
		c.pendingMs = r.storedMs
		if !c.rules.selects(r) {
			if slices.Contains(c.rules.skip, r.offset) {
				c.Skipped++
				c.log.Warn("a message is left out because of -skip", zap.Int64("offset", r.offset))
			} else {
				c.handled.Filtered++
			}
			c.counts.filtered.Add(1)
			c.Next = r.offset + 1
			c.StoredMs = r.storedMs
		} else if err := c.copyBatch(ctx, records[i:]); err != nil {
			return err
		}
	}
	return nil
}

// passExpired advances to the next offset that the source holds.
func (c *copier) passExpired(offset int64) {
	if offset > c.Next {
		c.Expired += offset - c.Next
		c.counts.expired.Add(offset - c.Next)
		c.log.Error("messages expired at the source before they were copied",
			zap.Int64("firstOffset", c.Next), zap.Int64("count", offset-c.Next))
		c.Next = offset
		c.StoredMs = 0
	}
}

// copyBatch sends a prefix of records and advances the checkpoint over it.
func (c *copier) copyBatch(ctx context.Context, records []record) error {
	if invariant.Enabled {
		invariant.Check(records[0].offset == c.Next, "a send begins at offset %d, and the checkpoint is at %d",
			records[0].offset, c.Next)
	}
	limit := pageSize
	if c.Next < c.singleUntil {
		limit = 1
	}
	b, last := c.rules.nextBatch(records, c.checkpoint, limit)
	if records[0].damaged {
		return c.refusal(errors.New("the message body does not match its checksum"))
	}
	if last == nil {
		return c.refusal(fmt.Errorf("it is a copy whose properties had no room for %s", propOrigin))
	}
	if err := c.verifyTarget(ctx, false); err != nil {
		return err
	}
	b.isRepeated = c.Next < c.doubtUntil
	offset, err := c.send(ctx, b)
	switch rc := adminclient.Code(err); {
	case len(b.items) > 1 && rc == code.SystemError: // Apache RocketMQ's code for an oversized batch.
		c.singleUntil = last.offset + 1
	case len(b.items) > 1 && rc == code.MessageIllegal:
		const singleSends = 10_000 // The following batches are likely to be refused too.
		c.singleUntil = c.Next + singleSends
	case rc == code.MessageIllegal:
		return c.refusal(err)
	}
	if err == nil && offset != c.TargetEnd {
		err = c.verifyTarget(ctx, offset < c.TargetEnd)
	}
	if err != nil {
		return err
	}
	count := int64(len(b.items))
	if offset >= c.TargetEnd { // Otherwise the target has deduplicated the send.
		c.TargetEnd = offset + count
		c.TargetSum = fingerprint(b.items[count-1].Properties)
		if b.items[count-1].Properties.Lookup(message.PropUniqueKey) == nil { // A read would make an id up.
			c.TargetSum = 0
		}
	}
	filtered := last.offset + 1 - c.Next - count
	c.handled.add(handled{count, filtered})
	c.counts.copied.Add(count)
	c.counts.filtered.Add(filtered)
	for _, item := range b.items {
		c.counts.bytes.Add(int64(len(item.Body)))
	}
	c.setCopied(last.offset, last.storedMs)
	c.verified = c.now()
	return nil
}

func (c *copier) refusal(cause error) error {
	return fmt.Errorf("the message at offset %d cannot be copied (%v leaves it out): %w",
		c.Next, cmdline.Build("-skip %s/%s/%d/%d", c.rules.topic, c.queue.broker, c.queue.id, c.Next), cause)
}

// verifyTarget checks the target against the checkpoint, if forced to or after a pause.
func (c *copier) verifyTarget(ctx context.Context, force bool) error {
	if !force && c.now().Sub(c.verified) < verifyAfter {
		return nil
	}
	intact, err := c.targetIntact(ctx)
	if err == nil && !intact {
		return errTargetChanged
	}
	return err
}

// observeTarget verifies the target of an aligned copier. It also moves the checkpoint over the
// messages of other producers, up to end, so that the next alignment need not read them.
func (c *copier) observeTarget(ctx context.Context, end int64) (err error) {
	var p page
	if end > c.TargetEnd {
		p, err = c.target.read(ctx, end-1, 1)
	}
	if err == nil {
		err = c.verifyTarget(ctx, true)
	}
	if r := p.at(end - 1); r != nil && err == nil {
		c.setTarget(r)
	}
	c.aligned = err == nil
	return err
}
