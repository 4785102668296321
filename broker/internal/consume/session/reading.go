package session

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// A heartbeat does not show that a member reads. An application can hold a consumer that it never calls,
// and other members must not wait for such a consumer. So a wider class is protected only while there is
// evidence that it reads: a pop, a pull by a push consumer, or a commit that moves an offset forward. A
// lite pull consumer pulls in the background whether or not it is called, so its pulls prove nothing.
//
// A class that has no queue or no message on this broker cannot give evidence. It therefore gets one
// trial, during which it counts as reading. A class that gives no evidence in its trial is idle until it
// gives some. The trial begins at once for push consumers, so that all broker groups give the same list.
// For other consumers it begins when a narrower member has to wait.
//
// A simple consumer needs no trial, because its proxy tells all broker groups whether the application has
// called it. A proxy does not know of the calls before a client has come to it. So the broker believes it
// only for filters that the group's history does not list as in use, and adds none of them to the history.
// Apache's proxy does not tell, so its simple consumers get a trial.
//
// Only the master holds trials, because only it sees the pops and commits. Each term has its own.

const (
	// trialTime covers a rebalance and the first two commits of a client.
	trialTime = 20 * time.Second
	// pauseTime is the trial of a class that has popped before. Its application may be busy with a batch.
	pauseTime = 2 * time.Minute
	// ignoredListTime is three times the interval at which a client asks for its list.
	ignoredListTime = time.Minute
)

// evidence is what the broker knows about the reads of a class.
type evidence struct {
	// isWider is set while the class has a wider filter than another. Otherwise all fields are
	// zero.
	isWider bool
	// reading is set until the time until. Invariant: a timer that clears it is pending while it is set.
	reading bool
	until   time.Time
	// hadTrial is set if the class has had its trial since its last evidence.
	hadTrial bool
	// fetched is set if a member has ever pulled or popped.
	fetched bool
}

// idle reports whether the class was never called, or has given no evidence in its trial. An absent class
// cannot give any.
func (c *class) idle() bool {
	failedTrial := c.evidence.hadTrial && !c.evidence.reading && !c.awaited()
	return !c.called || failedTrial
}

func (e *evidence) needsFirstTrial() bool { return !e.hadTrial && !e.reading && !e.fetched }

// Read is a kind of request by which a member shows that it reads.
type Read int

const (
	// Pulled is a pull.
	Pulled Read = iota
	// Popped is a pop.
	Popped
	// Advanced is a commit that moves an offset forward.
	Advanced
	// CaughtUp is a commit of a queue's end. For a push consumer it stands in for the pulls that a
	// follower has served.
	CaughtUp
)

// proves reports whether a request shows that an application of the class takes messages.
func (read Read) proves(c *class) bool { return c.pushes || read == Popped || read == Advanced }

// NoteRead records a request of a session for a topic. own is the filter of the request, and nil for a
// commit. s may be nil. NoteRead does not allocate unless the filters of the group's members differ.
func (r *Registry) NoteRead(g *Group, s brokerapi.Session, topic string, own *Subscription, read Read) {
	if g == nil || !g.Settings().contested || message.IsRetryTopic(topic) {
		return
	}
	if own == nil {
		own = r.Subscription(g, s, topic)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	mine := g.classes.of(g.members[s])
	for _, c := range g.classes {
		// A connection without heartbeats, such as one to the VIP port, is known only by its filter.
		knownByFilter := mine == nil && own != nil && c.hasFilter(topic, own)
		isReader := c == mine || knownByFilter
		if !isReader || !c.evidence.isWider {
			continue
		}
		c.evidence.fetched = c.evidence.fetched || read != CaughtUp
		if read.proves(c) {
			c.called = true
			c.evidence.hadTrial = false
			r.countAsReadingLocked(g, c, awaitTime)
		}
	}
}

// NoteCommit is NoteRead for a commit.
func (r *Registry) NoteCommit(group string, s brokerapi.Session, topic string, advanced bool) {
	read := CaughtUp
	if advanced {
		read = Advanced
	}
	r.NoteRead(r.Group(group), s, topic, nil, read)
}

func (c *class) hasFilter(topic string, s *Subscription) bool {
	own := c.subscriptions[topic]
	return own != nil && own.covers(s) && s.covers(own)
}

// NoteWait records that a reader has stopped before a message for a wider member. It begins the trials
// that are due.
func (r *Registry) NoteWait(share *Share, read Read) {
	if share.group == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range share.wider {
		length := trialTime
		if c.pops && c.evidence.fetched {
			length = pauseTime
		}
		r.beginTrialLocked(share.group, c, length)
	}
	// A member that pulls long after it has left the list does not go by the list. The wider members do
	// not get its queues then, and it would wait forever.
	c := share.class
	if read == Pulled && c.covered() && r.deps.Clock.Now().Sub(c.coveredAt) > ignoredListTime {
		c.ownStrategy = true
		r.arrangeLocked(share.group)
	}
}

// beginFirstTrials begins the trials of the wider classes that have never fetched. During a trial a
// narrower member that pops still gets its own messages. So an early trial costs nothing, and can
// be over before the first message arrives that only the wider class wants.
func (r *Registry) beginFirstTrials(share *Share) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range share.wider {
		if c.pops && c.evidence.needsFirstTrial() {
			r.beginTrialLocked(share.group, c, trialTime)
		}
	}
}

// RunMaster implements journal.MasterService. It allows trials for the length of a term.
func (r *Registry) RunMaster(ctx context.Context, _ *journal.Term) error {
	r.setMaster(true)
	<-ctx.Done()
	r.setMaster(false)
	return nil
}

func (r *Registry) setMaster(isMaster bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isMaster = isMaster
	for _, g := range r.consumers {
		if !g.Mixed() {
			continue
		}
		for _, c := range g.classes {
			c.evidence.hadTrial = false
		}
		r.arrangeLocked(g)
	}
}

// beginTrialLocked begins the trial of a class, if it is due.
func (r *Registry) beginTrialLocked(g *Group, c *class, length time.Duration) {
	if e := &c.evidence; r.isMaster && e.isWider && !e.reading && !e.hadTrial && c.present() {
		e.hadTrial = true
		r.countAsReadingLocked(g, c, length)
	}
}

// countAsReadingLocked lets a class count as reading for a time from now.
func (r *Registry) countAsReadingLocked(g *Group, c *class, length time.Duration) {
	c.evidence.until = r.deps.Clock.Now().Add(length)
	if c.evidence.reading {
		return
	}
	c.evidence.reading = true
	var lapse func()
	lapse = func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if left := c.evidence.until.Sub(r.deps.Clock.Now()); left > 0 {
			r.deps.Clock.AfterFunc(left, lapse)
			return
		}
		c.evidence.reading = false
		r.arrangeLocked(g)
	}
	r.deps.Clock.AfterFunc(length, lapse)
	r.arrangeLocked(g)
}

// arrangeLocked follows a change of a group's classes or of their evidence. It tells the members if their
// lists have changed.
func (r *Registry) arrangeLocked(g *Group) {
	list := g.classes.compared()
	for _, c := range list {
		if len(list) > maxClasses || !slices.ContainsFunc(list, c.widerThan) {
			c.evidence = evidence{}
			continue
		}
		c.evidence.isWider = true
	}
	for _, c := range list {
		if c.pushes {
			r.beginTrialLocked(g, c, trialTime)
		}
	}
	if g.classes.arrange(r.deps.Clock.Now()) && r.consumers[g.name] == g {
		r.markChangedLocked(g)
	}
}

// unknownStrategiesLocked returns one member of each class whose strategy matters and was not asked for.
func (r *Registry) unknownStrategiesLocked(g *Group) (members []*Member) {
	unasked := func(c *class) bool { return !c.strategyAsked && !c.pops && c.present() }
	if !g.Settings().contested || !r.protects(g.name) || !slices.ContainsFunc(g.classes.compared(), unasked) {
		return nil
	}
	for _, m := range g.members {
		if c := g.classes.of(m); c != nil && unasked(c) {
			c.strategyAsked = true
			members = append(members, m)
		}
	}
	return members
}

// askStrategy asks a member how it divides the queues, without waiting for the answer. Only Java's client
// tells. Any other is taken to use its default, until NoteWait sees it ignore its list.
func (r *Registry) askStrategy(g *Group, m *Member) {
	asked := r.askRunningInfo(g, m, true, func(info *body.ConsumerRunningInfo) {
		if info == nil || followsList(info.Properties[strategyProperty]) {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if c := g.classes.of(m); c != nil {
			c.ownStrategy = true
			r.arrangeLocked(g)
		}
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := g.classes.of(m); c != nil {
		c.strategyAsked = asked
	}
}

// followsList reports whether a strategy gives each queue to exactly one member of the list.
func followsList(strategy string) bool {
	const javaPackage = "org.apache.rocketmq.client.consumer.rebalance"
	return strategy == "" || strings.HasPrefix(strategy, javaPackage+positionalStrategy) ||
		strings.HasPrefix(strategy, javaPackage+".AllocateMessageQueueConsistentHash")
}
