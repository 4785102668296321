package lite

import (
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting/code"
)

// PopRequest asks for messages of the lite topics of one client.
type PopRequest struct {
	Group, Parent, Client string
	MaxMessages           int32
	InvisibleMs           int64
	// PollTime is how long the request may wait for a message.
	PollTime time.Duration
	// AttemptID, if it is that of an earlier pop whose messages are still open, asks for those again.
	AttemptID string
	// Notify makes the request take nothing. SUCCESS then means that there is something to pop.
	Notify bool
}

// pop is one call of Pop. It implements delivery.Source. Its key is the one under which the lmq.Table
// announces what it could take.
type pop struct {
	PopRequest
	delivery.Pop[clientKey, *pop]
	reading
	m   *master
	who lmq.Consumer
	// maxAttempts is how often the group lets a message be delivered.
	maxAttempts int64
}

// Pop leases messages to a client. It completes when the leases are confirmed, or without messages
// after PollTime. The messages of one lite topic are adjacent and in order.
func (s *Service) Pop(call brokerapi.Call, req *PopRequest, done brokerapi.Completion[brokerapi.PopResult]) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	if err := s.checkLimits(req); err != nil {
		return err
	}
	call.MayBlock = false // Only the readers wait for the disk.
	p := &pop{PopRequest: *req, m: m}
	p.Client = strings.Clone(p.Client)
	p.AttemptID = receipt.KeptAttempt(p.AttemptID)
	p.Request = p
	p.Call = call
	p.ReadOnly = p.Notify
	p.Result.InvisibleMs = max(p.InvisibleMs, 0)
	return p.Start(m.polls, p.PollTime, done)
}

func (s *Service) checkLimits(req *PopRequest) error {
	validCount := req.MaxMessages >= 1 && req.MaxMessages <= rocketmq.MaxPopMessages
	switch {
	case req.Client == "":
		return brokerapi.MissingField("clientId")
	case len(req.Client) > maxClientIDLen:
		return code.New(code.InvalidParameter, "clientId is longer than %d bytes", maxClientIDLen)
	case !req.Notify && !validCount:
		return code.New(code.InvalidParameter, "maxMsgNum is %d, but must be from 1 to %d",
			req.MaxMessages, rocketmq.MaxPopMessages)
	}
	return s.CheckLease(req.AttemptID, req.InvisibleMs)
}

// Admit implements delivery.Source.
func (p *pop) Admit() error {
	if err := p.m.CheckBroker(); err != nil {
		return err
	}
	topic, err := p.m.parent(p.Parent)
	if err != nil {
		return err
	}
	group, lite, err := p.m.group(p.Group, p.Parent)
	switch {
	case err != nil:
		return err
	case topic.Perm&rocketmq.PermRead == 0:
		return code.New(code.NoPermission, "the topic [%s] peeking message is forbidden", p.Parent)
	}
	if err := delivery.CheckGroup(p.m.Meta, group, p.Parent); err != nil {
		return err
	}
	// The request's names were borrowed, so the pop keeps those of the configurations.
	p.Group = group.GroupName
	p.Parent = topic.TopicName
	p.maxAttempts = int64(rocketmq.MaxAttempts(group.RetryMaxTimes))
	p.who = consumerOf(p.Group, lite, p.Client)
	p.Key = clientKey{p.who.GroupKey, p.Client}
	if !p.Result.Held {
		p.m.heardFrom(p.Key, p.Session)
	}
	if lite.Pattern != "" {
		p.Key.id = ""
	}
	return nil
}

func consumerOf(group string, lite meta.LiteGroup, clientID string) lmq.Consumer {
	k := lmq.GroupKey{Group: group, Parent: lite.Parent}
	return lmq.Consumer{GroupKey: k, Client: clientID, Pattern: lite.Pattern}
}

// Take implements delivery.Source. Messages that it has passed over count as found, because only an
// operation moves the offset past them.
func (p *pop) Take() (found bool, _ error) {
	if p.Notify {
		return p.m.Table.HasReady(p.who), nil
	}
	if p.AttemptID != "" && !p.Result.Held {
		p.claims = p.m.Table.ClaimAgain(p.who, p.AttemptID)
		p.repeating = len(p.claims) > 0
	}
	err := p.collect()
	return slices.ContainsFunc(p.claims, advances), err
}

func advances(c lmq.Claim) bool { return c.End > c.From }

// Propose implements delivery.Source.
func (p *pop) Propose() {
	if err := p.accountFor(); err != nil {
		p.Done(p.m.Journal.ClientError(err))
		return
	}
	op := lmq.Op{
		Kind: lmq.Take, GroupKey: p.who.GroupKey, Attempt: p.AttemptID,
		PopTime: p.m.Clock.NowMs(), InvisibleMs: p.Result.InvisibleMs, Items: make([]lmq.Item, 0, len(p.claims)),
	}
	for _, c := range p.claims {
		op.PopTime = max(op.PopTime, c.PopTime+1)
		if advances(c) {
			op.Items = append(op.Items, c.Item)
		}
	}
	p.Result.PopTimeMs = op.PopTime
	p.m.propose(p, op)
}

// Settle implements delivery.Source.
func (p *pop) Settle(abandoned bool) {
	m := p.m
	undo := lmq.Op{Kind: lmq.Suspend, GroupKey: p.who.GroupKey}
	p.Result.Messages = make([]brokerapi.PoppedMessage, 0, len(p.picks))
	m.Table.Release(p.claims, p.Result.PopTimeMs, func(claim int, offset, redeliveries int64, wasAcked bool) {
		i := slices.IndexFunc(p.picks, func(p pick) bool { return p.claim == claim && p.offset == offset })
		if i < 0 { // An earlier take of this pop time was confirmed late.
			return
		}
		c := &p.claims[claim]
		isRecent := p.Result.PopTimeMs-c.PopTime < adminext.MaxLag.Milliseconds()
		if isRecent && c.IsFirstFailure(offset, redeliveries) {
			m.Stats.FailedFirst(p.Group, p.Parent)
		}
		pick := p.picks[i]
		shown := delivery.ShownRetries(redeliveries, wasAcked, p.maxAttempts)
		message := brokerapi.PoppedMessage{Record: p.records[pick.start:pick.end], Redeliveries: int32(shown)}
		message.Handle.Offset = offset
		if abandoned {
			item := lmq.Item{Name: c.Name, Offset: offset, PopTime: p.Result.PopTimeMs}
			undo.Items = append(undo.Items, item)
		} else {
			p.Result.Messages = append(p.Result.Messages, message)
		}
	})
	p.claims = nil
	m.polls.Active.Send()
	if len(undo.Items) > 0 { // The next tick appends this.
		m.propose(nil, undo)
	}
}

// Delivered implements delivery.Source.
func (p *pop) Delivered(bytes int) {
	p.m.Stats.Pulled(p.Group, p.Parent, len(p.Result.Messages), bytes)
	p.m.consumed(clientKey{p.who.GroupKey, p.Client})
}

// OfferAndUnlock implements delivery.Source. The lmq.Table can be asked only without the lock.
func (p *pop) OfferAndUnlock(parked *pop) {
	m := p.m
	who := p.who
	k := parked.Key
	m.mu.Unlock()
	if m.Table.HasReady(who) {
		m.wake(k)
	}
}

// wake resumes the oldest pop that waits under a key.
func (m *master) wake(k clientKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls.WakeLocked(m.polls.OldestLocked(k))
}

// wakeAll resumes the pops of a client whose subscriptions have changed.
func (m *master) wakeAll(k clientKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls.EachLocked(k, m.polls.WakeLocked)
	m.polls.EachLocked(clientKey{GroupKey: k.GroupKey}, func(p *delivery.Poll[clientKey, *pop]) {
		if p.Request.Client == k.id {
			m.polls.WakeLocked(p)
		}
	})
}
