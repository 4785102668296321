package retire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// plan is a retirement. Its heirs only grow while it keeps its id, because they number the outboxes.
type plan struct {
	adminext.Retirement
	// ID is random, so that heirs tell this retirement from others of a group with the same name.
	ID string `json:"id"`
}

// outbox holds the messages on their way to one heir.
type outbox struct {
	// Shipped counts the messages that the heir has confirmed. It is the number of Waiting[0].
	Shipped int64 `json:"shipped"`
	// Invariant: the master adds a batch only while len(Waiting) == 0.
	Waiting []waiting `json:"waiting"`
}

type waiting struct {
	Offset int64 `json:"offset"` // In the log.
	Size   int64 `json:"size"`
}

// tables is the stored form of a State.
type tables struct {
	// Invariant: if the next plan has the same ID, Plan.Heirs is a prefix of its heirs.
	// Invariant: if the next plan has another ID, every outbox is empty.
	//
	// The master asserts these before it appends. Apply does not, because a log can be damaged.
	Plan     plan     `json:"plan"`
	Outboxes []outbox `json:"outboxes"` // One for each heir of the plan.
	// Copied holds, for a queue of dead letters, the log offset below which they are in an outbox.
	Copied map[string]int64 `json:"copied"`
	// Taken holds, for the stream of another group, the number below which this one has its messages.
	Taken map[string]int64 `json:"taken"`
	// LastDue holds, for the stream of a static topic's outbox, the origin of the last message taken.
	LastDue map[string]origin `json:"lastDue,omitempty"`
}

// State implements projection.State and projection.Pinner.
type State struct {
	stage   atomic.Int32     // A copy of the plan's stage, for sends.
	changed lifecycle.Signal // For the master's loop.

	mu sync.Mutex
	tables
}

// NewState returns the state of a group that has never taken part in a retirement.
func NewState() *State { return &State{changed: lifecycle.NewSignal()} }

// Stage returns the stage of the group's retirement.
func (s *State) Stage() adminext.Stage { return adminext.Stage(s.stage.Load()) }

// Level implements projection.State.
func (*State) Level() format.Level { return format.Level3 }

// IgnoresPlain implements projection.Selective.
func (*State) IgnoresPlain() bool { return true }

// Apply implements projection.State.
func (s *State) Apply(at int64, v *message.View) (changed bool, err error) {
	value, marked := rocketmq.MarkHandover.In(v)
	inOutbox := string(v.Topic()) == rocketmq.OutboxTopic
	if !marked && !inOutbox {
		return false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Send()
	text := v.Properties().Lookup(rocketmq.PropHandover)
	switch {
	case inOutbox && int(v.QueueID()) >= len(s.Outboxes): // The plan had expired when this state was rebuilt.
	case inOutbox && marked && string(text) == movedValue:
		list := s.Outboxes[v.QueueID()].Waiting
		if i := slices.IndexFunc(list, func(w waiting) bool { return w.Offset == value }); i >= 0 {
			list[i].Offset = at
		}
	case inOutbox:
		o := &s.Outboxes[v.QueueID()]
		o.Waiting = append(o.Waiting, waiting{at, int64(v.Size())})
		if marked {
			put(&s.Copied, queueKey(destination(v)), value+1)
		}
	case string(v.Topic()) == state.Topic:
		err = s.controlLocked(text)
	case bytes.HasPrefix(text, []byte(duePrefix)):
		stream, time, _ := strings.Cut(string(text[len(duePrefix):]), ":")
		timeMs, _ := strconv.ParseInt(time, 10, 64) // 0 covers no message.
		put(&s.LastDue, stream, origin{value, timeMs})
	case text != nil:
		put(&s.Taken, string(text), value+1)
	}
	return true, err
}

func (s *State) controlLocked(text []byte) error {
	var c control
	if err := json.Unmarshal(text, &c); err != nil {
		return fmt.Errorf("decode a record of the broker group's retirement: %w", err)
	}
	if c.Plan == nil {
		if c.ID == s.Plan.ID && c.Outbox < len(s.Outboxes) && c.Shipped > s.Outboxes[c.Outbox].Shipped {
			o := &s.Outboxes[c.Outbox]
			o.Waiting = o.Waiting[min(c.Shipped-o.Shipped, int64(len(o.Waiting))):]
			o.Shipped = c.Shipped
		}
		return nil
	}
	if c.Plan.ID != s.Plan.ID {
		s.Outboxes = nil
	}
	s.Plan = *c.Plan
	for len(s.Outboxes) < len(s.Plan.Heirs) {
		s.Outboxes = append(s.Outboxes, outbox{})
	}
	s.stage.Store(int32(s.Plan.Stage))
	return nil
}

func put[V any](table *map[string]V, key string, value V) {
	if *table == nil {
		*table = map[string]V{}
	}
	(*table)[key] = value
}

func queueKey(topic string, id int32) string { return fmt.Sprintf("%s/%d", topic, id) }

// Encode implements projection.State.
func (s *State) Encode(dst []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Plan.ID == "" && len(s.Taken)+len(s.LastDue) == 0 {
		return dst
	}
	text, _ := json.Marshal(&s.tables) // Strings and integers always have an encoding.
	return append(dst, text...)
}

// Decode implements projection.State.
func (s *State) Decode(data []byte) error {
	var t tables
	if len(data) > 0 {
		if err := json.Unmarshal(data, &t); err != nil {
			return fmt.Errorf("cannot load the progress of castor group retire: "+
				"the saved state of retirements is damaged: %w", err)
		}
	}
	if len(t.Outboxes) != len(t.Plan.Heirs) {
		return fmt.Errorf("the retirement's progress has %d lists of messages to send for %d receiving broker groups",
			len(t.Outboxes), len(t.Plan.Heirs))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tables = t
	s.stage.Store(int32(t.Plan.Stage))
	return nil
}

// Pinned implements projection.Pinner.
func (s *State) Pinned() int64 {
	_, outboxes := s.view()
	lowest := int64(math.MaxInt64)
	for _, o := range outboxes {
		for _, w := range o.Waiting {
			lowest = min(lowest, w.Offset)
		}
	}
	return lowest
}

// view returns the plan, whose lists never change, and a copy of the outboxes.
func (s *State) view() (plan, []outbox) {
	s.mu.Lock()
	defer s.mu.Unlock()
	outboxes := slices.Clone(s.Outboxes)
	for i := range outboxes {
		outboxes[i].Waiting = slices.Clone(outboxes[i].Waiting)
	}
	return s.Plan, outboxes
}

// Current returns the retirement that was last set.
func (s *State) Current() adminext.Retirement {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Plan.Retirement
}

func (s *State) copiedBelow(topic string, queueID int32) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Copied[queueKey(topic, queueID)]
}

func (s *State) takenBelow(stream string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Taken[stream]
}

func (s *State) lastDue(stream string) origin {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.LastDue[stream]
}

// Totals counts the messages that the latest retirement has handed over, and those that this group
// has taken from others.
func (s *State) Totals() (handed, taken int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.Outboxes {
		handed += o.Shipped
	}
	for _, n := range s.Taken {
		taken += n
	}
	return handed, taken
}

func inTransit(outboxes []outbox) bool {
	return slices.ContainsFunc(outboxes, func(o outbox) bool { return len(o.Waiting) > 0 })
}

// checkNextPlan asserts that a plan neither drops a waiting message nor gives it to another heir.
func checkNextPlan(old plan, outboxes []outbox, next plan) {
	if next.ID != old.ID {
		invariant.Check(!inTransit(outboxes), "a new plan drops the outboxes %+v", outboxes)
		return
	}
	kept := next.Heirs[:min(len(old.Heirs), len(next.Heirs))]
	invariant.Check(slices.Equal(kept, old.Heirs), "the heirs %q renumber the outboxes of %q", next.Heirs, old.Heirs)
}

// checkEmpty asserts that the outboxes with these numbers may take a batch.
func checkEmpty(outboxes []outbox, numbers []int) {
	for _, i := range numbers {
		n := len(outboxes[i].Waiting)
		invariant.Check(n == 0, "outbox %d is filled while %d messages wait in it", i, n)
	}
}
