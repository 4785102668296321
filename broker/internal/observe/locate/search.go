package locate

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/deadletter"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/compact"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/keywalk"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Limits of one search.
const (
	maxReads     = 4096 // Records read for one message in one topic.
	maxOriginals = 128  // Stored messages with one id. The newest are kept.
	maxAttempts  = 3    // Readings of the states of a message that keeps changing.
	// The keys are looked up within seedTime, and the states of what was found within totalTime.
	seedTime  = 3 * time.Second
	totalTime = 6 * time.Second
	// minSteps is how far a walk goes although it could stop. A small index is thus searched whole.
	minSteps = 64
	// A long search works and pauses in turns of this length, which leaves half of the disk to others.
	turnTime = 20 * time.Millisecond
)

// waitingTopics lists the topics in which messages of any topic can wait.
var waitingTopics = []string{
	rocketmq.ScheduleTopic, rocketmq.TimerTopic, rocketmq.HalfTopic, rocketmq.CheckMaxTopic, rocketmq.OutboxTopic,
}

var (
	errTooSlow = errors.New("the search for messages has run out of time, so its result may be incomplete")
	errTooMany = errors.New("too many messages have this key, so the search reads only some of them")
	errDamaged = errors.New("the search leaves out a message whose CommitLog record is damaged")
	errDropped = errors.New("the key index lacks entries, because its disk has refused writes")
)

// Store is the part of store.Store that this package uses.
type Store interface {
	Confirmed() int64
	DelayOf(level int) time.Duration
	Deleted(phy int64) bool
	Unit(q *queue.Queue, offset int64) (queue.Unit, error)
	MinOffset(q *queue.Queue) (int64, error)
	WalkKeys(q keywalk.Query, visit func(keywalk.Step) bool) error
	Record(phy int64, buf []byte, v *message.View) ([]byte, error)
}

// Service searches. It has no state of its own, and is safe for concurrent use.
type Service struct {
	Config       func() *conf.Broker
	Clock        clock.Clock
	Tables       *state.Tables
	Queues       *queue.Set
	Index        *index.Index
	Store        Store
	Journal      *journal.Journal
	Meta         *meta.Catalog
	Sessions     *session.Registry
	Offsets      *offset.Service
	Timers       *timer.State
	Transactions *txn.Service
	Pops         *pop.Service
	Lite         *lite.Service
	Compaction   *compact.State
	DeadLetters  *deadletter.Service
	// GroupsOf returns the groups that subscribe to a topic or have offsets in it.
	GroupsOf func(topic string) []string
}

// Rights says what the caller of a search may see.
type Rights struct {
	// Topic reports whether it may see the messages of a topic, or those that are not committed.
	Topic func(name string, uncommitted bool) bool
	Group func(name string) bool
	// Owner is the one whose mistake an invented offset is.
	Owner limits.Owner
}

type search struct {
	*Service
	query    *adminext.FindRequest
	rights   Rights
	awaited  func() bool
	deadline time.Time
	result   adminext.FindResult

	buf       []byte
	readers   map[string][]string // By topic, the result of readersOf.
	groups    map[string][]string // By topic, the result of groupsOf.
	selectors map[identity]selector
}

// Find returns the newest messages that match a query. It blocks on the disk, and gives up once awaited
// returns false.
func (s *Service) Find(q *adminext.FindRequest, rights Rights, awaited func() bool) (*adminext.FindResult, error) {
	switch {
	case q.Key == "" || len(q.Key) > message.MaxProperties:
		return nil, code.New(code.InvalidParameter, "a key or an id has 1 to %d bytes", message.MaxProperties)
	case q.EndMs != 0 && q.EndMs < q.BeginMs:
		return nil, code.New(code.InvalidParameter, "the time range ends before it begins")
	case q.Topic != "" && !rights.Topic(q.Topic, false):
		return nil, code.New(code.NoPermission, "no permission to read the topic %s", meta.Clip(q.Topic))
	case q.Group != "" && !rights.Group(q.Group):
		return nil, code.New(code.NoPermission, "no permission to see the group %s", meta.Clip(q.Group))
	}
	x := &search{
		Service: s, query: q, rights: rights, awaited: awaited,
		readers: map[string][]string{}, groups: map[string][]string{}, selectors: map[identity]selector{},
	}
	if s.Journal.Active() == nil || s.Journal.Forked() {
		x.gap(adminext.NotMaster, nil)
	}
	if !x.indexed() {
		x.gap(adminext.IndexOff, nil)
	} else if s.Index.Dropped() > 0 {
		x.report(errDropped)
	}
	x.deadline = s.Clock.Now().Add(totalTime)
	families := x.findFamilies()
	adopted := map[int64]bool{} // The copies that bear another id than their message.
	for i, f := range families {
		matches := x.explain(f)
		if i > 0 && len(x.result.Matches)+len(matches) > adminext.MaxMatches {
			x.stopAt(f.newest, adminext.TooMany)
			break
		}
		x.result.Matches = append(x.result.Matches, matches...)
		for _, r := range f.records {
			adopted[r.Position] = adopted[r.Position] || r.id != f.id
		}
	}
	x.result.Matches = slices.DeleteFunc(x.result.Matches, func(m adminext.Match) bool { return adopted[m.Position] })
	slices.SortStableFunc(x.result.Matches, func(a, b adminext.Match) int {
		return cmp.Compare(b.Position, a.Position)
	})
	if len(x.result.Matches) > adminext.MaxMatches {
		x.result.Matches = x.result.Matches[:adminext.MaxMatches]
		x.gap(adminext.TooMany, nil)
	}
	return &x.result, nil
}

func (x *search) indexed() bool { return x.Index != nil && x.Config().MessageIndexEnable }

// gap records the first occurrence of a cause.
func (x *search) gap(cause adminext.Cause, err error) {
	if slices.ContainsFunc(x.result.Gaps, func(g adminext.Gap) bool { return g.Cause == cause && g.Resume == 0 }) {
		return
	}
	g := adminext.Gap{Cause: cause}
	if err != nil {
		g.Detail, _, _ = strings.Cut(err.Error(), "\n")
	}
	x.result.Gaps = append(x.result.Gaps, g)
}

// stopAt records the step with which a resumed search must begin.
func (x *search) stopAt(s keywalk.Step, cause adminext.Cause) {
	others := slices.DeleteFunc(x.result.Gaps, func(g adminext.Gap) bool { return g.Resume != 0 })
	x.result.Gaps = append(others, adminext.Gap{Cause: cause, Resume: s.At + 1, ReachedMs: s.TimeMs})
}

func (x *search) report(err error) {
	if errors.Is(err, errTooSlow) {
		x.gap(adminext.TooSlow, nil)
	} else if errors.Is(err, errTooMany) {
		x.gap(adminext.TooMany, nil)
	} else if err != nil {
		x.gap(adminext.Unreadable, err)
	}
}

// wanted reports whether the query asks for a record, and the caller may see it.
func (x *search) wanted(r *record) bool {
	q := x.query
	if r.foreign {
		return false
	}
	if r.group != "" {
		// A retry from an LMQ is left out, because the message is found in the LMQ's parent topic.
		if !x.rights.Group(r.group) || x.Meta.IsImplied(r.topic) {
			return false
		}
	}
	topicMatches := q.Topic == "" || q.Topic == r.topic || q.Topic == r.StoredIn
	return topicMatches && r.StoredMs >= q.BeginMs && r.StoredMs <= cmp.Or(q.EndMs, math.MaxInt64) &&
		x.rights.Topic(r.topic, rocketmq.TopicIs(r.StoredIn, rocketmq.Undecided))
}

// findFamilies returns the newest messages that have a wanted record with the key.
func (x *search) findFamilies() (families []*family) {
	add := func(r *record, at keywalk.Step) bool {
		i := slices.IndexFunc(families, func(f *family) bool { return f.identity == r.identity })
		if i < 0 {
			if i = len(families); i == adminext.MaxMatches {
				return false
			}
			families = append(families, &family{identity: r.identity, newest: at})
		}
		f := families[i]
		f.oldest = at
		if !slices.ContainsFunc(f.seeds, func(seed *record) bool { return seed.StoredIn == r.StoredIn }) {
			f.seeds = append(f.seeds, r)
		}
		return true
	}
	q := keywalk.Query{
		Topics: x.topicsToSearch(), BeginMs: x.query.BeginMs, EndMs: x.query.EndMs, Before: x.query.Resume,
	}
	var fits func(*record) bool
	q.Keys, fits = keysOf(x.query.Key)
	if named := x.atOffsetID(); named != nil && x.wanted(named) {
		add(named, keywalk.Step{At: named.Position})
		q.Keys = []string{named.id}
		q.BeginMs = named.StoredMs // The earlier copies are left to collect.
		fits = func(r *record) bool { return r.identity == named.identity }
	}
	hasTime := x.pacer()
	x.report(x.walk(q, func(s keywalk.Step, r *record) bool {
		switch {
		case !hasTime(s):
			x.stopAt(s, adminext.TooSlow)
		case r != nil && fits(r) && x.wanted(r) && !add(r, s):
			x.stopAt(s, adminext.TooMany)
		default:
			return true
		}
		return false
	}))
	return families
}

// pacer returns a function that reports whether the walk for the key may take a step. A resumed walk first has to
// find its place within an index file again, so the time runs from the first step that is new.
func (x *search) pacer() func(keywalk.Step) bool {
	within := cmp.Or(time.Duration(min(x.query.WithinMs, seedTime.Milliseconds()))*time.Millisecond, seedTime)
	isLong := x.query.Resume != 0 && within == seedTime
	reached := cmp.Or(x.query.Resume, math.MaxInt64)
	steps := 0
	var start, turn time.Time
	return func(s keywalk.Step) bool {
		if s.At >= reached {
			return true
		}
		reached = s.At
		now := x.Clock.Now()
		steps++
		if steps == 1 {
			start = now
			turn = now
			x.deadline = now.Add(totalTime)
		}
		if isLong && now.Sub(turn) >= turnTime {
			clock.Pause(context.Background(), turnTime)
			turn = x.Clock.Now()
		}
		hasJustBegun := steps <= minSteps && now.Sub(start) <= seedTime
		return now.Sub(start) <= within || hasJustBegun
	}
}

// keysOf returns the keys of the index under which to look for a text, and a test of what they yield.
// A key with spaces is indexed as its words, but an id as a whole.
func keysOf(text string) (keys []string, fits func(*record) bool) {
	var words []string
	message.EachKey([]byte(text), func(word []byte) { words = append(words, string(word)) })
	return slices.Compact(append([]string{text}, words[max(0, len(words)-1):]...)), func(r *record) bool {
		return r.hasKey(text) || !slices.ContainsFunc(words, func(word string) bool { return !r.hasKey(word) })
	}
}

func byPosition(a, b *record) int { return cmp.Compare(a.Position, b.Position) }

// atOffsetID returns the record that the key names by its store host and log offset, or nil.
func (x *search) atOffsetID() *record {
	_, position, err := message.ParseID(x.query.Key)
	if err != nil {
		return nil
	}
	var v message.View
	found, err := x.Journal.ReadNamed(x.rights.Owner, position, true, &v)
	x.report(err)
	if !found || !strings.EqualFold(offsetID(&v), x.query.Key) {
		return nil
	}
	r, err := x.examine(&v)
	x.report(err)
	return r
}

// topicsToSearch returns the topics that can hold a wanted record.
func (x *search) topicsToSearch() []string {
	topics := append([]string{x.query.Topic}, waitingTopics...)
	queues := slices.DeleteFunc(x.Queues.All(), func(q *queue.Queue) bool { return q.Max() == 0 })
	for _, q := range slices.CompactFunc(queues, func(a, b *queue.Queue) bool { return a.Topic == b.Topic }) {
		switch name := q.Topic; {
		case rocketmq.IsGroupTopic(name):
			topics = append(topics, name)
		case x.query.Topic == "" && !rocketmq.TopicIs(name, rocketmq.NoSends) && !x.isTrace(name) &&
			x.rights.Topic(name, false):
			topics = append(topics, name)
		}
	}
	return topics
}

// isTrace reports whether a topic holds traces, whose keys are those of the traced messages.
func (x *search) isTrace(topic string) bool {
	return topic == rocketmq.TraceTopic || topic == x.Config().MsgTraceTopicName
}

// explain returns the matches of a family, with states that were true at one moment.
func (x *search) explain(f *family) []adminext.Match {
	x.collect(f)
	for attempt := 1; ; attempt++ {
		matches := x.judge(f)
		before := f.records
		// A state that was read may be the effect of a record that is not in the index yet.
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		x.Journal.AwaitApplied(ctx, x.Store.Confirmed())
		cancel()
		wasIncomplete := f.incomplete
		x.collect(f)
		same := func(a, b *record) bool { return a.Position == b.Position }
		becameIncomplete := f.incomplete && !wasIncomplete
		if slices.EqualFunc(before, f.records, same) && !becameIncomplete {
			return matches
		}
		if attempt == maxAttempts {
			return doubt(matches, adminext.Changing)
		}
	}
}

// groupsOf returns the groups of a topic that the query asks for and the caller may see.
func (x *search) groupsOf(topic string) []string {
	groups, known := x.groups[topic]
	if !known {
		groups = slices.DeleteFunc(slices.Clone(x.readersOf(topic)), func(name string) bool { return !x.shows(name) })
		x.groups[topic] = groups
	}
	return groups
}

// readersOf returns all groups of a topic.
func (x *search) readersOf(topic string) []string {
	groups, known := x.readers[topic]
	if !known {
		for _, name := range x.GroupsOf(topic) {
			name, _, _ = strings.Cut(name, "@") // Broadcast offsets have a suffix.
			groups = append(groups, name)
		}
		x.readers[topic] = groups
	}
	return groups
}

func (x *search) shows(group string) bool {
	if group == x.query.Group {
		return true
	}
	return x.query.Group == "" && !rocketmq.IsSystemGroup(group) && x.rights.Group(group)
}
