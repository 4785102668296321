package timer

import (
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// noCongestionLimit is the default of timerCongestNumEachSlot.
const noCongestionLimit = 1<<31 - 1

// Request holds the timer properties of a client's message. Absent ones are nil.
type Request struct {
	DelaySec, DelayMs, DeliverMs []byte // in order of precedence
	DeleteKey                    []byte
	// Delivered is set for a message with TIMER_OUT_MS. As in Java, a consumed timer message that
	// is sent on with its properties does not wait again.
	Delivered bool
	Owner     limits.Owner
}

// Timed reports whether the message asks for a timer.
func (r *Request) Timed() bool {
	hasTime := r.DelaySec != nil || r.DelayMs != nil || r.DeliverMs != nil
	return !r.Delivered && hasTime
}

// Plan says when a message is delivered. The zero value means at once.
type Plan struct {
	DueMs int64

	era      uint16
	deletion bool
}

// plan returns false if the time is malformed or more than limitMs ahead.
func (r *Request) plan(now instant, limitMs int64) (Plan, bool) {
	text := r.DeliverMs
	unitMs := int64(0)
	if r.DelaySec != nil {
		text = r.DelaySec
		unitMs = 1000
	} else if r.DelayMs != nil {
		text = r.DelayMs
		unitMs = 1
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	isPast := unitMs == 0 && n <= now.wallMs
	switch {
	case err != nil || n <= 0 || isPast:
		return Plan{}, err == nil
	case unitMs == 0:
		return Plan{DueMs: n, era: wallEra}, n-now.wallMs <= limitMs
	}
	// The clock is rounded down, so the delay counts from the next millisecond.
	return Plan{DueMs: now.wallMs + 1 + n*unitMs, era: now.current().id}, n <= limitMs/unitMs
}

// Mark makes d a timer record and appends the timer's properties to props. The caller redirects d
// to the timer topic. A deletion request is stored there too, but never delivered.
func (p Plan) Mark(d *message.Draft, props []byte) []byte {
	if !p.deletion {
		rocketmq.MarkTimer.Set(d, rocketmq.NoOrigin)
	}
	if p.era != wallEra {
		props = appendNumber(props, rocketmq.PropTimerEra, int64(p.era))
	}
	return appendNumber(props, message.PropTimerOutMs, p.DueMs-1)
}

// Schedule admits a timed message on the master. It carries out a deletion request at once.
func (s *Service) Schedule(topic string, r Request, mayBlock bool) (Plan, error) {
	cfg := s.deps.Config()
	if !cfg.TimerWheelEnable {
		return Plan{}, code.New(code.SystemError, "accurate timer message is not enabled, timerWheelEnable is false")
	}
	p, ok := r.plan(s.now(), maxDelayMs(cfg))
	p.deletion = r.DeleteKey != nil
	deletesPastTimer := p.deletion && p.DueMs == 0
	switch {
	case !ok || deletesPastTimer:
		return Plan{}, illegalTime(cfg)
	case p.DueMs == 0:
		return p, nil
	}
	limited := cfg.TimerCongestNumEachSlot != noCongestionLimit
	readsIndex := p.deletion || limited
	if !mayBlock && readsIndex {
		return Plan{}, brokerapi.ErrWouldBlock
	}
	memory := limits.MemoryShare(lmqNameShare)
	if err := s.deps.State.admitLMQ(r.Owner, topic, memory); err != nil && !p.deletion {
		s.deps.Refusals.Add(limits.Timers, r.Owner)
		return Plan{}, err
	}
	slotMs := (p.DueMs-1)/maxJavaSlotMs*maxJavaSlotMs + 1 // the first due time of the second
	switch {
	case p.deletion:
		key := strings.TrimPrefix(string(r.DeleteKey), topic+"+")
		slot := target{topic: topic, uniqueKey: key, fromMs: slotMs, toMs: slotMs + maxJavaSlotMs - 1}
		v, err := s.cancel(r.Owner.User, slot, true)
		if err == nil && v == tooLate {
			err = illegalTime(cfg)
		}
		return p, err
	case !s.fits(r.Owner):
		s.deps.Refusals.Add(limits.Timers, r.Owner)
		return Plan{}, code.New(code.ServiceNotAvailable,
			"%stimer message is under flow control, pending timer messages take a third of the disk of a replica",
			rocketmq.QuotaMarker)
	case limited:
		return p, s.checkCongestion(slotMs, int64(cfg.TimerCongestNumEachSlot))
	}
	return p, nil
}

// fits reports whether an owner is within its share of the disk.
func (s *Service) fits(owner limits.Owner) bool {
	return s.HasRoom() || s.deps.Pins.Fits(s.deps.State.pressure(owner)*diskShare)
}

// PendingOf counts the pending timers of an owner.
func (s *Service) PendingOf(owner limits.Owner) int64 {
	state := s.deps.State
	key := owner.Key()
	state.mu.Lock()
	defer state.mu.Unlock()
	return state.summary.owned(key).Pending
}

// checkCongestion refuses with a probability that rises from 0 at the limit to 1 at twice that.
func (s *Service) checkCongestion(slotMs, limit int64) error {
	counts, err := s.deps.State.countBetween(slotMs, slotMs+maxJavaSlotMs)
	if err != nil || counts[0] <= limit+rand.Int64N(limit) {
		return err
	}
	return code.New(code.SystemError, "timer message is under flow control, max num limit is %d or the current "+
		"value is greater than %d and less than %d, trigger random flow control", 2*limit, limit, 2*limit)
}

func maxDelayMs(cfg *conf.Broker) int64 { return int64(cfg.TimerMaxDelaySec) * 1000 }

func illegalTime(cfg *conf.Broker) error {
	return code.New(code.MessageIllegal, "timer message illegal, the delay time should not be bigger than the max "+
		"delay %dms; or if set del msg, the delay time should be bigger than the current time", maxDelayMs(cfg))
}
