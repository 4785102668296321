package undelete

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxJobs bounds the restorations that wait, run or have failed unnoticed.
	maxJobs = 64
	// answerWait is how long Undo waits for a restoration. Tools wait for three seconds.
	answerWait = 1500 * time.Millisecond
)

var (
	errExpired  = errors.New("the messages have expired, so the deletion cannot be undone")
	errRetiring = errors.New("this broker group is being retired")
)

// job is one attempt to undo a deletion.
type job struct {
	subject, id string
	owner       *limits.Owner // as in meta.Restoration
	percent     atomic.Int64
	done        chan struct{}
	err         error // It is set before done is closed.
}

func (j *job) ended() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// running returns the job that works on an entry or waits to, or nil.
func (s *Service) running(e *entry) *job {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.jobs[e.subject]; j != nil && j.id == e.id && !j.ended() {
		return j
	}
	return nil
}

func (s *Service) find(subject, id string) (*entry, error) {
	if subject != "" { // It would stand for all.
		for _, e := range entriesOf(s.Tables.Kept(subject)) {
			if e.id == id && e.TimeMs != 0 {
				return e, nil
			}
		}
	}
	return nil, code.New(code.InvalidParameter,
		"no deletion %.40q of %.300q is kept, so it cannot be undone", id, subject)
}

// Undo begins a restoration unless it runs or is done, waits for it for a short time, and describes it.
// Unless owner is nil, the limit of topics and groups must have room for what comes back.
func (s *Service) Undo(u adminext.Restoration, owner *limits.Owner) (d adminext.Deletion, _ error) {
	e, err := s.find(u.Subject, u.ID)
	if err != nil || e.isFinished() {
		return s.describeFound(e, err)
	}
	if err := s.admit(e, owner); err != nil {
		return d, refusal(err)
	}
	j, err := s.submit(e, owner)
	if err != nil {
		return d, err
	}
	timer := time.NewTimer(answerWait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-j.done:
		s.forget(j)
		if j.err != nil {
			return d, refusal(j.err)
		}
	}
	return s.describeFound(s.find(u.Subject, u.ID))
}

// admit applies the limit of topics and groups to a restoration that does not run yet. It passes one
// that has another obstacle, because the job reports that.
func (s *Service) admit(e *entry, owner *limits.Owner) error {
	if owner == nil || s.running(e) != nil {
		return nil
	}
	if p, obstacle := s.plan(e); obstacle == nil {
		return s.Meta.AdmitRestoration(*owner, &p.restoration)
	}
	return nil
}

func (s *Service) describeFound(e *entry, err error) (d adminext.Deletion, _ error) {
	if err != nil {
		return d, err
	}
	return s.describe(e, true), nil
}

// refusal returns the error for the caller of a restoration that has failed.
func refusal(err error) error {
	if errors.Is(err, brokerapi.ErrNotMaster) || errors.Is(err, context.Canceled) ||
		errors.Is(err, store.ErrNotMaster) {
		return brokerapi.ErrNotMaster
	}
	return code.New(code.SystemError, "the deletion cannot be undone: %v", err)
}

// submit returns the job for an entry. That is a new one, unless one runs or has a failure to report.
func (s *Service) submit(e *entry, owner *limits.Owner) (*job, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch j := s.jobs[e.subject]; {
	case s.queue == nil || s.Journal.Writable() == nil:
		return nil, brokerapi.ErrNotMaster
	case j != nil && j.id == e.id:
		return j, nil
	case j != nil && !j.ended():
		return nil, code.New(code.SystemBusy, "another deletion of %s is being undone", e.subject)
	}
	if len(s.jobs) >= maxJobs {
		maps.DeleteFunc(s.jobs, func(_ string, j *job) bool { return j.ended() })
	}
	if len(s.jobs) >= maxJobs {
		return nil, code.New(code.SystemBusy, "%d deletions are being undone, which is the limit", maxJobs)
	}
	j := &job{subject: e.subject, id: e.id, owner: owner, done: make(chan struct{})}
	s.jobs[e.subject] = j
	s.queue <- j // It has room for every job that has not ended.
	return j, nil
}

func (s *Service) forget(j *job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.jobs[j.subject] == j {
		delete(s.jobs, j.subject)
	}
}

// plan is an entry that is ready to be restored.
type plan struct {
	*entry
	content
	restoration meta.Restoration
	// otherTopics are those in which a consumer group had offsets, and which have been deleted since.
	otherTopics []string
}

func (p *plan) configOf(topic string) *body.TopicConfig {
	for _, row := range p.content.rows {
		if row.Kind == state.KindTopicPut && row.Topic == topic {
			return row.TopicConfig
		}
	}
	return nil
}

// plan decodes an entry. The error says why it cannot be restored now. The plan is nil only if it never can.
func (s *Service) plan(e *entry) (*plan, error) {
	c, err := e.decode()
	if err != nil {
		return nil, err
	}
	p := &plan{entry: e, content: c}
	for _, row := range c.rows {
		if row.Kind == state.KindGroupPut {
			p.restoration.Group = row.GroupConfig
		}
		if row.Kind == state.KindOffsetPut && !s.applies(p, row) && !slices.Contains(p.otherTopics, row.Topic) {
			p.otherTopics = append(p.otherTopics, row.Topic)
		}
	}
	for i := 0; i < len(c.topics) && !e.Emptied; i++ {
		t := meta.RestoredTopic{Config: p.configOf(c.topics[i].Name)}
		if t.Config == nil {
			return nil, errIncomplete
		}
		fromNow := state.LogRange{From: s.Store.Dispatched(), To: math.MaxInt64}
		t.Ranges = append(slices.Clone(c.topics[i].Ranges), fromNow)
		p.restoration.Topics = append(p.restoration.Topics, t)
		p.content.rows = append(p.content.rows, s.offsetsLeftFor(c.topics[i], c.rows)...)
	}
	p.restoration.Merges = p.merges()
	p.restoration.DeletedMs = e.TimeMs
	return p, s.obstacle(p)
}

// offsetsLeftFor returns the offsets in a topic of the consumer groups that were deleted before it, and
// were restored without it. own has the rows that were deleted with the topic, which are newer.
func (s *Service) offsetsLeftFor(t keptTopic, own []state.Change) (rows []state.Change) {
	for _, e := range entriesOf(s.Tables.Kept("")) {
		if !e.Restored || e.Parts == 0 || !t.Ranges.Contains(e.At) {
			continue
		}
		c, _ := e.decode() // An incomplete entry has no rows.
		for _, row := range c.rows {
			group := note.GroupOf(row)
			sameGroup := func(other state.Change) bool { return isProgress(other) && note.GroupOf(other) == group }
			if isProgress(row) && row.Topic == t.Name && s.Meta.Group(group) != nil &&
				!slices.ContainsFunc(own, sameGroup) {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// applies reports whether a row still means what it did. An offset in a topic that has been deleted since
// would skip the messages of the next topic of that name.
func (s *Service) applies(p *plan, row state.Change) bool {
	if !isProgress(row) && row.Kind != state.KindEmptiedPut {
		return true
	}
	restored := !p.Emptied && slices.ContainsFunc(p.topics, func(t keptTopic) bool { return t.Name == row.Topic })
	return restored || s.isCurrent(row.Topic, p.entry)
}

func (s *Service) obstacle(p *plan) error {
	switch name := strings.TrimPrefix(p.subject, adminext.TopicSubject); {
	case p.At < s.Store.MinPhyOffset() && !s.hasGrace(p.entry):
		return errExpired
	case s.Retiring():
		return errRetiring
	case p.Topic != "":
		return s.subscriptionObstacle(p.entry)
	case p.Emptied && !s.isCurrent(name, p.entry):
		return fmt.Errorf("the topic %s has been deleted since it was emptied; restore that deletion first", name)
	case p.Emptied, s.displaces(p):
		return nil
	}
	group := p.restoration.Group
	if group != nil && s.Meta.Group(group.GroupName) != nil && slices.ContainsFunc(p.content.rows, s.hasMovedOn) {
		return meta.InUse("the consumer group %s exists again, and has new offsets", group.GroupName)
	}
	return s.Meta.CheckUnused(&p.restoration)
}

// run carries out a job.
func (s *Service) run(ctx context.Context, term *journal.Term, j *job) {
	defer close(j.done)
	e, err := s.find(j.subject, j.id)
	if err == nil && !e.Restored {
		err = s.restore(ctx, term, j, e)
	}
	if _, inUse := errors.AsType[*meta.InUseError](err); inUse && !e.Restored {
		err = s.restore(ctx, term, j, e) // A client may have created the topic just after the plan.
	}
	if err == nil && !e.isFinished() {
		err = s.returnOrphans(ctx, term, e)
	}
	if err != nil {
		j.err = err
		s.Log.Warn("a deleted topic or consumer group cannot be restored",
			zap.String("subject", j.subject), zap.Error(err))
		return
	}
	s.forget(j)
	s.Log.Info("a deleted topic or consumer group is restored",
		zap.String("subject", j.subject), zap.Int64("messages", e.RestoredMessages))
}

func (s *Service) restore(ctx context.Context, term *journal.Term, j *job, e *entry) error {
	p, err := s.plan(e)
	if err == nil && s.displaces(p) {
		p, err = s.displace(term, p)
	}
	if err != nil {
		return err
	}
	defer s.changed.Store(true)
	p.restoration.Term = term
	p.restoration.Owner = j.owner
	switch {
	case e.Emptied:
		err = s.undoEmptying(term, p)
	case e.Topic != "":
		err = s.undoUnsubscribe(term, p)
	default:
		err = s.undoDeletion(ctx, j, p)
	}
	if err == nil && e.Parts == 0 {
		_ = term.CommitAll(e.removal(1)) // If this fails, the sweep removes the pieces later.
	}
	return err
}

// done returns the change that marks an entry as restored. A consumer group's entry keeps its content if
// that has offsets in deleted topics, because those topics can still be restored.
func (p *plan) done(messages int64) state.Change {
	p.Restored = true
	p.RestoredMessages = messages
	if p.restoration.Group == nil || len(p.otherTopics) == 0 {
		p.Parts = 0
	}
	return p.head()
}

// undoDeletion undoes the deletion of a topic or of a consumer group.
func (s *Service) undoDeletion(ctx context.Context, j *job, p *plan) (err error) {
	r := &p.restoration
	if err := s.Meta.Reserve(r); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			// If this fails too, the name stays reserved, and a refused creation says how to free
			// it.
			_ = s.Meta.Release(r)
		}
	}()
	propose := func(record []byte, reached int64) error {
		j.percent.Store(100 * max(reached-p.OldestAt, 0) / max(p.At-p.OldestAt, reached-p.OldestAt, 1))
		if len(record) == 0 {
			return nil
		}
		if s.Journal.Writable() != r.Term { // A planned switch waits for the log to stop growing.
			return brokerapi.ErrNotMaster
		}
		return s.Meta.WhileReserved(r, func(*definition.Batch) error {
			return r.Term.Await(func(w store.Waiter) error { return r.Term.ProposeBody(record, w) })
		})
	}
	var messages int64
	for _, t := range p.topics {
		n, err := s.Store.Requeue(ctx, t.Name, t.Ranges, t.Queues, propose)
		if err != nil {
			return err
		}
		messages += n + s.countCopies(t)
		if p.Exact {
			p.Returning = append(p.Returning, t.Name)
			if err := s.awaitDrops(ctx, t.Name); err != nil {
				return err
			}
		}
	}
	done, err := s.appendNamesakes(ctx, p)
	if err != nil {
		return err
	}
	done = append(done, p.done(min(messages, p.Messages)))
	return s.Meta.Publish(r, func() (first, last []state.Change) {
		return s.rowsOf(p), append(done, s.leasesOf(p)...)
	})
}

// countCopies counts the unread messages of a reserved topic that are left only as copies.
func (s *Service) countCopies(t keptTopic) (n int64) {
	for _, kept := range t.Queues {
		if q := s.Queues.Get(t.Name, kept.ID); q != nil {
			low, _ := s.Store.MinOffset(q)
			n += max(q.Min()-low, 0)
		}
	}
	return n
}

// rowsOf returns the rows of a plan that are put back before its configurations.
func (s *Service) rowsOf(p *plan) (rows []state.Change) {
	nameWasReused := s.wasNameReused(p.entry)
	for _, row := range p.content.rows {
		comesLater := row.Kind == state.KindTopicPut || row.Kind == state.KindGroupPut || row.Kind == state.KindPopOp
		if comesLater || !s.applies(p, row) {
			continue
		}
		rows = append(rows, row)
		// A consumer that still runs may have an offset in the later topic of that name, so it is
		// reset.
		if nameWasReused && row.Kind == state.KindOffsetPut && s.Meta.Group(row.Group) != nil {
			rows = append(rows, state.ResetPut(row.Group, row.Topic, row.QueueID, row.Offset))
		}
	}
	return rows
}

// undoEmptying undoes the emptying of a topic. Its messages have stayed in their queues.
func (s *Service) undoEmptying(term *journal.Term, p *plan) error {
	changes := map[*body.TopicConfig][]state.Change{}
	rows := slices.DeleteFunc(p.content.rows, func(row state.Change) bool { return !s.applies(p, row) })
	starts := func() (sum int64) {
		for _, row := range rows {
			if row.Kind == state.KindEmptiedPut {
				low, _ := s.Store.MinOffset(s.Queues.Get(row.Topic, row.QueueID))
				sum += low
			}
		}
		return sum
	}
	before := starts()
	for _, row := range rows {
		_, emptied := s.Tables.Hidden(row.Topic, row.QueueID)
		if t := s.Meta.Topic(row.Topic); t != nil && row.Kind == state.KindEmptiedPut && row.Offset < emptied {
			changes[t] = append(changes[t], row)
		}
	}
	for t := range changes {
		if rocketmq.IsCompacted(t.Attributes) { // The emptying has dropped its survivors.
			changes[t] = append(changes[t], s.CompactAnew(t.TopicName))
		}
	}
	skipped, err := s.Meta.CommitWhileCurrent(term, changes)
	if err == nil && skipped > 0 {
		err = errors.New("the restore stops, because the topic has changed meanwhile; try again")
	}
	if err == nil {
		err = s.Offsets.MoveBack(term, rows)
	}
	if err != nil {
		return err
	}
	return term.Commit(p.done(max(before-starts(), 0)))
}
