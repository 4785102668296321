package adminclient

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// OffsetMove is the effect of a reset on one queue.
type OffsetMove struct {
	Queue    Queue
	From, To int64

	window window
}

// window is the range [oldest, next) of a queue in which a consumer group has messages in flight. A
// group that pops may have acknowledged the others in it, and its offset does not tell.
type window struct{ oldest, next, inFlight int64 }

func (w window) hasHoles() bool { return w.next-w.oldest > w.inFlight }

// counts takes the messages in flight for the oldest of the window, which gives upper bounds.
func (m OffsetMove) counts() (skipped, replayed int64) {
	w := m.window
	if w.inFlight == 0 {
		w = window{oldest: m.From, next: m.From}
	}
	passed := min(max(m.To-w.oldest, 0), w.inFlight)
	return passed + max(m.To-w.next, 0), max(w.next-m.To, 0) - (w.inFlight - passed)
}

// Skipped returns the number of unconsumed messages that the group would not receive.
func (m OffsetMove) Skipped() int64 {
	skipped, _ := m.counts()
	return skipped
}

// Replayed returns the number of consumed messages that the group would receive again.
func (m OffsetMove) Replayed() int64 {
	_, replayed := m.counts()
	return replayed
}

// IsUpperBound reports whether Skipped and Replayed may be too high.
func (m OffsetMove) IsUpperBound() bool {
	return m.window.hasHoles() && m.To < m.window.next && m.Skipped() > 1
}

func (m OffsetMove) unmoved() OffsetMove { return OffsetMove{Queue: m.Queue, From: m.From, To: m.From} }

// withoutSkips returns the shortest move that replays as much as m, and skips nothing.
func (m OffsetMove) withoutSkips() OffsetMove {
	if m.Replayed() == 0 {
		return m.unmoved()
	}
	if m.Skipped() > 0 {
		m.To = m.window.oldest
	}
	return m
}

// SumMoves returns the messages that some moves skip and replay.
func SumMoves(moves []OffsetMove) (skipped, replayed int64) {
	for _, m := range moves {
		skipped += m.Skipped()
		replayed += m.Replayed()
	}
	return skipped, replayed
}

// ResetPlan is a reset with the effect that it would have now.
type ResetPlan struct {
	Reset
	Moves []OffsetMove
	// These count the failed messages that wait for a retry. KeptRetries includes those of push
	// consumers in all topics, which share one retry topic.
	SkippedRetries, KeptRetries int64
	// MoreRetries is set if a broker has not counted all retries.
	MoreRetries bool
	Online      bool
	// Broadcast is set if each member has offsets of its own, about which Moves says nothing.
	Broadcast bool
	// NewTopic is set if the group has neither offsets nor a subscription in the topic.
	NewTopic bool

	// These name the neighbors that the plan leaves out, and those that cannot undo it.
	closed, final []string

	brokers []Broker
	byQueue bool // Some queues must stay as they are.
	// targetMs is Bounds.AtMs of the plan, or of the earlier one within whose bounds it stays.
	targetMs int64
	// isBounded is set if those bounds have kept a message from being skipped.
	isBounded bool
	// retryEnds has the offsets up to which the queues of SkippedRetries are skipped.
	retryEnds map[body.MessageQueue]int64
}

// PreviewReset is PlanReset for a topic that the group must have consumed before.
func (c *Client) PreviewReset(ctx context.Context, brokers []Broker, r Reset) (*ResetPlan, error) {
	p, err := c.PlanReset(ctx, brokers, r)
	if err == nil && p.NewTopic {
		return nil, fmt.Errorf("the consumer group %s has no offsets in %s", r.Group, r.Topic)
	}
	return p, err
}

// PlanReset returns the effect that ResetOffsets would have now. It changes nothing.
func (c *Client) PlanReset(ctx context.Context, brokers []Broker, r Reset) (*ResetPlan, error) {
	groups, err := c.TopicGroups(ctx, brokers, r.Topic)
	if err != nil {
		return nil, err
	}
	p := &ResetPlan{Reset: r, targetMs: c.Clock.NowMs(), retryEnds: map[body.MessageQueue]int64{}}
	if r.Within != nil {
		p.targetMs = r.Within.AtMs
	} else if r.Timestamp >= 0 {
		p.targetMs = min(p.targetMs, r.Timestamp)
	}
	p.NewTopic = !slices.Contains(groups, r.Group) && r.Topic != message.RetryPrefix+r.Group
	for _, b := range brokers {
		if c.IsNeighbor(b) && c.isClosedTo(ctx, b, r) {
			p.closed = append(p.closed, b.Name)
			continue
		}
		p.brokers = append(p.brokers, b)
		list, err := c.Backlogs(ctx, b.Addr, adminext.BacklogQuery{Groups: []string{r.Group}, Queues: true})
		if err != nil && Code(err) != code.RequestCodeNotSupported {
			return nil, err
		}
		backlog := adminext.Backlog{MoreRetries: err != nil}
		if len(list) > 0 {
			backlog = list[0]
		}
		p.addBacklog(b.Name, &backlog, backlog.Retries > 0 && c.skipsRetries(ctx, b, r))
		moves, err := c.planMoves(ctx, b, r, backlog.Queues)
		if err != nil {
			return nil, err
		}
		for _, m := range moves {
			p.addMove(m)
		}
	}
	if len(p.brokers) == 0 && len(p.closed) > 0 {
		return nil, fmt.Errorf("the consumer group %s cannot read %s on any broker group", r.Group, r.Topic)
	}
	_, p.final = c.SplitUndoable(ctx, p.brokers, r.Group, r.Topic)
	return p, nil
}

// isClosedTo reports whether a broker is known to lack the consumer group of a reset, or to have closed
// its topic. After a move, a replay would leave a lag there that nobody can consume.
func (c *Client) isClosedTo(ctx context.Context, b Broker, r Reset) bool {
	if t, err := c.TopicMapping(ctx, b.Addr, r.Topic); err == nil && t.Perm&rocketmq.PermRead == 0 {
		return true
	}
	return !c.MayHaveGroup(ctx, []Broker{b}, r.Group)
}

// skipsRetries reports whether a broker would skip the retries of popped messages.
func (c *Client) skipsRetries(ctx context.Context, b Broker, r Reset) bool {
	if !r.Force || !adminext.SkipsRetries(r.Timestamp, c.Clock.NowMs()) {
		return false
	}
	s, _ := c.ReadBroker(ctx, b.Addr) // A tenant gets the status, but not the settings.
	return s.Config["useServerSideResetOffset"] != "false"
}

// addMove keeps a move within the bounds. Those never take back a group that has passed them by
// itself.
func (p *ResetPlan) addMove(m OffsetMove) {
	if end, isBound := p.Within.end(m.Queue.MessageQueue); isBound && m.To > max(end, m.From) {
		m.To = max(end, m.From)
		p.isBounded = true
	}
	p.Moves = append(p.Moves, m)
}

// addRetries skips the retries in a queue that lie within the bounds.
func (p *ResetPlan) addRetries(broker string, q adminext.QueueBacklog) {
	queue := body.MessageQueue{Topic: q.Topic, BrokerName: broker, QueueID: q.ID}
	end := q.MaxOffset
	if shown, _ := p.Within.end(queue); p.Within != nil {
		end = min(end, shown)
	}
	if skipped := q.Lag - (q.MaxOffset - end); skipped > 0 {
		p.KeptRetries -= skipped
		p.SkippedRetries += skipped
		p.retryEnds[queue] = end
	}
}

// Bounds returns the offsets up to which the plan goes.
func (p *ResetPlan) Bounds() *Bounds {
	b := &Bounds{AtMs: p.targetMs, Ends: map[string]int64{}}
	for q, end := range p.targets() {
		b.Ends[boundKey(q)] = end
	}
	return b
}

func (p *ResetPlan) targets() map[body.MessageQueue]int64 {
	targets := maps.Clone(p.retryEnds)
	for _, m := range p.Moves {
		targets[m.Queue.MessageQueue] = m.To
	}
	return targets
}

func (p *ResetPlan) addBacklog(broker string, b *adminext.Backlog, skipsRetries bool) {
	p.MoreRetries = p.MoreRetries || b.MoreRetries || b.Denied
	p.Online = p.Online || b.Clients > 0
	p.Broadcast = p.Broadcast || b.Broadcast
	p.KeptRetries += b.Retries
	for _, q := range b.Queues {
		source, origin := receipt.SplitTopic(p.Group, q.Topic)
		isPopped := source != receipt.Original
		switch {
		case !q.Retry:
		case q.Topic == p.Topic, isPopped && origin != p.Topic:
			p.KeptRetries -= q.Lag
		case isPopped && skipsRetries:
			p.addRetries(broker, q)
		}
	}
}

func (c *Client) planMoves(
	ctx context.Context, b Broker, r Reset, positions []adminext.QueueBacklog,
) (moves []OffsetMove, _ error) {
	stats, err := c.queueOffsets(ctx, b, r.Group, r.Topic)
	if err != nil {
		return nil, err
	}
	for _, mq := range SortedQueues(stats.OffsetTable) {
		m := OffsetMove{Queue: Queue{mq, b.Addr}}
		m.From, err = c.MinOffset(ctx, m.Queue)
		if err != nil {
			return nil, err
		}
		m.To, err = c.OffsetAt(ctx, m.Queue, r.Timestamp)
		if err != nil {
			return nil, err
		}
		row := stats.OffsetTable[mq]
		m.From = max(m.From, row.ConsumerOffset)
		for _, q := range positions {
			if q.Topic == r.Topic && q.ID == mq.QueueID && q.InFlight > 0 {
				m.window = window{q.Offset, max(row.PullOffset, q.Offset+q.InFlight), q.InFlight}
			}
		}
		if !r.Force && m.To > m.From {
			m = m.unmoved()
		}
		moves = append(moves, m)
	}
	return moves, nil
}

// AvoidSkips makes the plan a pure replay. A queue in which the group is further behind stays as it is.
func (p *ResetPlan) AvoidSkips() {
	skipped, _ := SumMoves(p.Moves)
	// The bounds of an earlier replay hide the skips that a broker would still make of the time.
	p.byQueue = skipped+p.SkippedRetries > 0 || p.isBounded
	p.KeptRetries += p.SkippedRetries
	p.SkippedRetries = 0
	clear(p.retryEnds)
	for i, m := range p.Moves {
		p.Moves[i] = m.withoutSkips()
	}
}

// ApplyReset carries a plan out.
func (c *Client) ApplyReset(ctx context.Context, p *ResetPlan) error {
	if !p.byQueue {
		return ForEach(p.brokers, func(b Broker) error { return c.applyAtOnce(ctx, p, b) })
	}
	id := rand.Text()
	return ForEach(p.brokers, func(b Broker) error {
		for _, m := range p.Moves {
			if m.Queue.Addr != b.Addr || m.Replayed() == 0 {
				continue
			}
			if err := c.resetQueueOffset(ctx, m.Queue, p.Group, m.To, adminext.ResetIDField, id); err != nil {
				return err
			}
		}
		return nil
	})
}

// applyAtOnce resets all queues of a broker group with one request. That names the offsets of the
// plan. A broker that takes none finds them itself, by the time of the bounds if those have kept a
// message from being skipped.
func (c *Client) applyAtOnce(ctx context.Context, p *ResetPlan, b Broker) error {
	last, err := c.LastReset(ctx, b.Addr, p.Group, p.Topic)
	if err != nil && Code(err) == 0 {
		return err
	}
	if !last.TakesTargets || !p.Force || p.Broadcast {
		r := p.Reset
		if p.isBounded {
			r.Timestamp = p.targetMs
		}
		_, err := c.ResetOffsets(ctx, []Broker{b}, r)
		return err
	}
	targets := adminext.ResetTargets{p.Topic: {}}
	for q, offset := range p.targets() {
		if q.BrokerName != b.Name {
			continue
		}
		if targets[q.Topic] == nil {
			targets[q.Topic] = map[int32]int64{}
		}
		targets[q.Topic][q.QueueID] = offset
	}
	h := &header.ResetOffsetRequest{Group: p.Group, Topic: p.Topic, Timestamp: p.Timestamp, IsForce: true}
	return c.Do(ctx, b.Addr, request{
		Code: code.InvokeBrokerToResetOffset, Header: rocketmq.WithFields(h, adminext.TargetsField, "true"),
		Body: fastjson.Marshal(&targets),
	})
}

// Notes returns the sentences that qualify the numbers of skipped and replayed messages.
func (p *ResetPlan) Notes() (notes []string) {
	add := func(holds bool, text string) {
		if holds {
			notes = append(notes, text)
		}
	}
	for _, name := range p.closed {
		add(true, fmt.Sprintf("The consumer group cannot read the topic on %s, so nothing changes there.", name))
	}
	for _, name := range p.final {
		add(true, fmt.Sprintf("The reset cannot be undone on %s.", name))
	}
	add(p.Broadcast, "The members of a broadcast keep their own offsets, which these numbers do not describe.")
	add(p.SkippedRetries > 0, fmt.Sprintf("Waiting retries that are skipped too: %d.", p.SkippedRetries))
	add(p.KeptRetries > 0, fmt.Sprintf("Waiting retries that are still delivered: %d.", p.KeptRetries))
	add(p.MoreRetries, "Not all waiting retries could be counted. They may still be delivered.")
	add(slices.ContainsFunc(p.Moves, OffsetMove.IsUpperBound),
		"The numbers are upper bounds, because messages were acknowledged out of order.")
	add(slices.ContainsFunc(p.Moves, func(m OffsetMove) bool { return m.Replayed() > 0 }),
		"If the consumer group has a filter, it receives only those of the messages again that match.")
	add(p.Online, "Members are online, so the numbers change while they consume.")
	add(p.Online, "A remoting consumer may pause for about half a minute before it follows a reset.")
	return notes
}
