package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	pollInterval  = 100 * time.Millisecond
	routeInterval = 2 * time.Second
	// timeout is how long a queue may fail before a read without -follow gives up.
	timeout = 20 * time.Second

	pullBatch = 32
	// maxRound and maxRoundTime bound the messages and the time between two commits. Brokers see a slow reader only
	// by those.
	maxRound     = 4096
	maxRoundTime = 2 * time.Second

	unbounded = math.MaxInt64
)

// reader merges the queues of a topic by store time. It works in rounds: a round reads each queue
// up to the end that it had at the round's start. A queue that fails is left out until the next.
type reader struct {
	client             *adminclient.Client
	topic, tags, group string
	fromMs, untilMs    int64 // Zero is no bound.
	follow             bool
	timeout            time.Duration
	remarkf            func(format string, args ...any)

	cursors   []*cursor
	routed    time.Time
	failing   bool // The last round had a failure, which has been reported.
	hasFailed bool // Some round had one, so the messages may not have come in the order of their times.
}

// cursor is the position in one queue.
type cursor struct {
	queue     adminclient.Queue
	first     int64
	next      int64 // The offset of the next pull, or -1 before the start is known.
	end       int64
	roundEnd  int64
	committed int64
	batch     []*adminclient.Message // Pulled, but not yet yielded.
	moved     string                 // A notice that the position has jumped.

	err         error
	failedSince time.Time
}

// position returns the offset of the first message that has not been yielded.
func (c *cursor) position() int64 {
	if len(c.batch) > 0 {
		return c.batch[0].OffsetIn(c.queue)
	}
	return min(c.next, c.end)
}

// open finds the queues, and makes sure that no member of the group would overwrite its offsets.
func (r *reader) open(ctx context.Context) error {
	if err := r.readRoute(ctx); err != nil || r.group == "" {
		return err
	}
	brokers, err := r.client.TopicBrokers(ctx, r.topic)
	if err != nil {
		return err
	}
	_, err = r.client.Consumers(ctx, brokers, r.group)
	isRunning := err == nil
	if adminclient.Code(err) == code.NoPermission {
		isRunning = r.client.HasMembers(ctx, brokers, r.group)
	}
	if isRunning {
		return fmt.Errorf("the consumer group %s has running consumers, which own its offsets; leave out -group",
			r.group)
	}
	if !rocketmq.IsSystemGroup(r.group) {
		r.visitIfNew(ctx, brokers)
	}
	return nil
}

// visitIfNew keeps a group that begins with this command from raising alerts afterwards. Those of a group in use
// must go on. A failure costs nothing else, and a real fault also fails the pulls.
func (r *reader) visitIfNew(ctx context.Context, brokers []adminclient.Broker) {
	stats, err := r.client.ConsumeStats(ctx, brokers, r.group, "")
	if err != nil || len(stats.OffsetTable) > 0 {
		return
	}
	creates := true
	for _, b := range brokers {
		known, err := r.client.Backlogs(ctx, b.Addr, adminext.BacklogQuery{Groups: []string{r.group}})
		_ = r.client.Visit(ctx, b.Addr, r.group, "castor-consume")
		creates = creates && err == nil && len(known) == 0
	}
	if creates {
		r.remarkf("there is no consumer group %s, so this creates it for a quick look. It raises no alert, and a full "+
			"disk spares its messages only in a topic that keeps unread ones; castor consumer delete removes it",
			r.group)
	}
}

// readRoute adds new queues, and updates the addresses of the others.
func (r *reader) readRoute(ctx context.Context) error {
	r.routed = time.Now()
	queues, err := r.client.ReadQueues(ctx, r.topic)
	known := map[body.MessageQueue]*cursor{}
	for _, c := range r.cursors {
		known[c.queue.MessageQueue] = c
	}
	for _, q := range queues {
		if c := known[q.MessageQueue]; c != nil {
			c.queue = q
		} else {
			r.cursors = append(r.cursors, &cursor{queue: q, next: -1, end: unbounded})
		}
	}
	return err
}

func (r *reader) done() bool {
	return !slices.ContainsFunc(r.cursors, func(c *cursor) bool { return c.position() < c.end })
}

// percentRead is known once the start and the end of each queue are.
func (r *reader) percentRead() (percent int64, known bool) {
	var read, total int64
	for _, c := range r.cursors {
		if c.next < 0 || c.end == unbounded {
			return 0, false
		}
		read += c.position() - c.first
		total += c.end - c.first
	}
	return 100 * read / max(total, 1), true
}

// round yields messages until yield wants no more, and reports whether any queue has advanced.
func (r *reader) round(
	ctx context.Context, yield func(*adminclient.Message, adminclient.Queue) (bool, error),
) (progress bool, _ error) {
	isRouteOld := r.follow && time.Since(r.routed) > routeInterval
	if r.failing || isRouteOld {
		_ = r.readRoute(ctx) // The queues report what is wrong.
	}
	cluster.Parallel(r.cursors, func(_ int, c *cursor) {
		c.roundEnd = unbounded
		r.fill(ctx, c)
	})
	active := slices.Clone(r.cursors)
	began := time.Now()
	for n, more := 0, true; more && n < maxRound && ctx.Err() == nil; n++ {
		active = slices.DeleteFunc(active, func(c *cursor) bool { return len(c.batch) == 0 })
		if len(active) == 0 {
			break
		}
		c := slices.MinFunc(active, func(a, b *cursor) int {
			x := &a.batch[0].Record
			y := &b.batch[0].Record
			return cmp.Or(cmp.Compare(x.StoreTimestamp(), y.StoreTimestamp()),
				cmp.Compare(x.PhyOffset(), y.PhyOffset()))
		})
		var err error
		if more, err = yield(c.batch[0], c.queue); err != nil {
			return progress, err
		}
		c.batch = c.batch[1:]
		progress = true
		isCommitDue := r.group != "" && time.Since(began) >= maxRoundTime
		more = more && !isCommitDue
		if more && len(c.batch) == 0 {
			r.fill(ctx, c)
		}
	}
	if ctx.Err() != nil {
		return progress, nil
	}
	return progress, r.report()
}

// fill pulls until the cursor has a message, has reached the end of the round, or fails.
func (r *reader) fill(ctx context.Context, c *cursor) {
	c.err = r.locate(ctx, c)
	for c.err == nil && len(c.batch) == 0 && c.next < min(c.end, c.roundEnd) {
		c.err = r.pull(ctx, c)
	}
	if c.err == nil {
		c.failedSince = time.Time{}
	} else if c.failedSince.IsZero() {
		c.failedSince = time.Now()
	}
}

// locate sets the start of a cursor, and its end as soon as that is fixed.
func (r *reader) locate(ctx context.Context, c *cursor) (err error) {
	passed := r.untilMs != 0 && r.untilMs <= time.Now().UnixMilli()
	isEndFixed := passed || !r.follow
	if c.end == unbounded && isEndFixed {
		untilMs := int64(adminclient.Latest)
		if passed {
			untilMs = r.untilMs
		}
		end, err := r.client.OffsetAt(ctx, c.queue, untilMs)
		if err != nil {
			return err
		}
		c.end = end
	}
	start := c.next
	if start < 0 && r.group != "" {
		start, err = r.client.CommittedOffset(ctx, c.queue, r.group)
	}
	if start < 0 && err == nil && r.fromMs != 0 {
		start, err = r.client.OffsetAt(ctx, c.queue, r.fromMs)
	} else if start < 0 && err == nil {
		start, err = r.client.MinOffset(ctx, c.queue)
	}
	if err == nil && c.next < 0 {
		c.first = start
		c.next = start
		// The start is committed too. A master keeps a backlog only for the groups that it knows to read a
		// topic, and after a loss it takes back only those.
		c.committed = -1
	}
	return err
}

func (r *reader) pull(ctx context.Context, c *cursor) error {
	o := adminclient.PullOptions{Offset: c.next, Limit: pullBatch, Group: r.group, Tags: r.tags}
	result, err := r.client.Pull(ctx, c.queue, o)
	// The first pull after a reset only learns the group's new offset, at which the cursor has started.
	if err == nil && result.Status == adminclient.OffsetIllegal && result.NextOffset == c.next {
		result, err = r.client.Pull(ctx, c.queue, o)
	}
	if err != nil {
		return err
	}
	// During a failover, a replica that is behind may answer. Only a lasting answer is believed.
	endsEarly := result.NextOffset == c.next && !r.follow
	behind := result.NextOffset < c.next || endsEarly
	mayBeFailover := !r.follow || c.failedSince.IsZero() || time.Since(c.failedSince) < r.timeout
	if behind && mayBeFailover {
		return fmt.Errorf("the queue has no message at offset %d", c.next)
	}
	if result.NextOffset == c.next {
		c.roundEnd = c.next
	} else if behind || result.Status == adminclient.OffsetIllegal {
		c.moved = fmt.Sprintf("offset %d is gone; going on at %d", c.next, result.NextOffset)
	}
	c.next = result.NextOffset
	c.roundEnd = min(c.roundEnd, result.MaxOffset)
	for _, m := range result.Messages {
		storedMs := m.Record.StoreTimestamp()
		offset := m.OffsetIn(c.queue)
		if r.untilMs != 0 && storedMs >= r.untilMs {
			c.end = min(c.end, offset)
		}
		if offset < c.end && storedMs >= r.fromMs {
			c.batch = append(c.batch, m)
		}
	}
	return nil
}

// report tells of jumps and of the start and the end of an outage. It returns a failure that
// waiting will not mend.
func (r *reader) report() error {
	var failure error
	for _, c := range r.cursors {
		name := fmt.Sprintf("queue %d of %s", c.queue.QueueID, c.queue.BrokerName)
		if c.moved != "" {
			r.remarkf("warning: %s: %s", name, c.moved)
			c.moved = ""
		}
		if c.err == nil {
			continue
		}
		failure = fmt.Errorf("%s: %w", name, c.err)
		hasTimedOut := !r.follow && time.Since(c.failedSince) >= r.timeout
		if !isTransient(c.err) || hasTimedOut {
			return fmt.Errorf("the output is incomplete: %w", failure)
		}
	}
	if failure != nil && !r.failing {
		r.remarkf("warning: %v; trying again", failure)
	} else if failure == nil && r.failing {
		r.remarkf("All queues answer again.")
	}
	r.failing = failure != nil
	r.hasFailed = r.hasFailed || r.failing
	return nil
}

// isTransient reports whether a failover or a restart may have caused an error.
func isTransient(err error) bool {
	switch adminclient.Code(err) {
	case 0, code.SystemError, code.SystemBusy, code.ServiceNotAvailable, code.FlowControl, code.NotLeaderForQueue:
		return true
	}
	return false
}

// commit moves the group's offsets past what has been yielded, also after an interrupt.
func (r *reader) commit(ctx context.Context) (failure error) {
	for _, c := range r.cursors {
		position := c.position()
		if r.group == "" || position <= c.committed {
			continue
		}
		switch err := r.client.CommitOffset(context.WithoutCancel(ctx), c.queue, r.group, position); {
		case err == nil:
			c.committed = position
		case position == c.first: // Nothing could come again, and the next commit tries once more.
		case failure == nil:
			failure = fmt.Errorf("the consumer group %s will receive messages again: commit its offset: %w",
				r.group, err)
		}
	}
	return failure
}
