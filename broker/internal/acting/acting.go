// Package acting keeps the progress of a slave that acts for its absent master.
//
// Such a slave runs the master's services, but its log must remain a prefix of the master's. Its
// store is therefore forked, and the services' records go to a side log (sidelog.go). A message that
// they deliver becomes two records: the plain message, and the progress without it. The messages
// escape to other groups (escape.go). The returning master replays the progress and the remaining
// messages (replay.go), and the slave then receives both through the log.
//
// A master below its minimum uses the same side log for the progress of its consumers.
//
// Java: EscapeBridge, BrokerPreOnlineService.
package acting

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/meta"
	"github.com/castor-mq/castor/broker/internal/pop"
	"github.com/castor-mq/castor/broker/internal/timer"
	"github.com/castor-mq/castor/broker/internal/txn"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

const sideLogFile = "castor.acting"

var (
	errNeedsMaster  = code.New(code.ServiceNotAvailable, "an acting master cannot make this change")
	errBelowMinimum = code.New(code.ServiceNotAvailable,
		"too few replicas are in sync for this change (minInSyncReplicas, minInSyncZones)")
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Config       func() *conf.Broker
	Store        *store.Store
	Journal      *journal.Journal
	Timers       *timer.State
	Transactions *txn.Table
	Client       *remoting.Client
	FS           vfs.FS
	Log          *zap.Logger
}

// Service implements ha.Progress.
type Service struct {
	Deps
	side    *sideLog // Open between Begin and End.
	waiting atomic.Int64
	escaped atomic.Int64

	mu     sync.Mutex
	outbox map[string][]int64 // By subscribed topic, the positions of the messages that wait.
}

// New returns a service that touches no file before it is used.
func New(d Deps) *Service { return &Service{Deps: d} }

// Begin implements ha.Progress. It continues a side log that no master has taken over.
func (s *Service) Begin() error { return s.begin(s.Store.BeginFork, s.divert) }

// BeginOnMaster implements ha.Progress.
func (s *Service) BeginOnMaster() error { return s.begin(s.forkMaster, s.divertOnMaster) }

// forkMaster forks the store with the progress in the unconfirmed end of its log. Some of that may
// have been acknowledged, by an earlier master or by an earlier fork.
func (s *Service) forkMaster(divert func(*message.View) error) error {
	if err := s.Store.BeginMasterFork(divert); err != nil {
		return err
	}
	_, err := s.Store.Log.Scan(s.Store.Dispatched(), s.Store.Log.End(), func(_ int64, v *message.View) error {
		if !holdsOnly(v, func(c *state.Change) bool { return mergeable(c.Kind) }) {
			return nil
		}
		return s.Store.ApplyToFork(v)
	})
	if err != nil {
		return errors.Join(err, s.Store.EndFork())
	}
	return nil
}

// holdsOnly reports whether a record consists of state changes that are all allowed.
func holdsOnly(v *message.View, allowed func(*state.Change) bool) bool {
	if string(v.Topic()) != state.Topic || v.PreparedOffset() != 0 {
		return false
	}
	all := true
	err := state.Each(v.Body(), func(c state.Change) error {
		all = all && allowed(&c)
		return nil
	})
	return all && err == nil
}

func (s *Service) begin(fork func(func(*message.View) error) error, divert func(*message.View) error) (err error) {
	if s.side, err = openSideLog(s.FS, s.Store.Dir(sideLogFile)); err != nil {
		return err
	}
	if err := fork(divert); err != nil {
		return errors.Join(err, s.side.file.Close())
	}
	s.outbox = map[string][]int64{}
	s.waiting.Store(0)
	merge := s.newMerger(false)
	if err := s.side.recover(func(at int64, kind entryKind, v *message.View) error {
		if kind == kindWaiting {
			s.enqueue(at, v)
		}
		if kind != kindProgress {
			return nil
		}
		d, err := merge.progress(v)
		if d == nil {
			return err
		}
		if v, err = encode(d, v.StoreTimestamp()); err != nil {
			return err
		}
		return s.Store.ApplyToFork(v)
	}); err != nil {
		return errors.Join(fmt.Errorf("%s: %w", s.Store.Dir(sideLogFile), err), s.End())
	}
	return nil
}

// End implements ha.Progress.
func (s *Service) End() error { return errors.Join(s.Store.EndFork(), s.side.file.Close()) }

// Messages implements ha.Progress.
func (s *Service) Messages() (waiting, escaped int64) { return s.waiting.Load(), s.escaped.Load() }

// divertOnMaster is divert for the progress of consumers only. Delays, timers and transactions wait,
// because the unconfirmed end of the log may have settled them already.
func (s *Service) divertOnMaster(v *message.View) error {
	if !holdsOnly(v, s.repeatable) {
		return errBelowMinimum
	}
	return s.divert(v)
}

// repeatable reports whether consumers make a change again if it is lost. Operators do not.
func (s *Service) repeatable(c *state.Change) bool {
	switch c.Kind {
	case state.KindTopicPut:
		return strings.HasPrefix(c.Topic, message.RetryPrefix)
	case state.KindGroupPut:
		_, exists := s.Store.State.Group(c.Group)
		return !exists
	case state.KindResetPut, state.KindDelayOffsetPut:
		return false
	}
	return mergeable(c.Kind)
}

// divert takes a record that a master would append to the log.
func (s *Service) divert(v *message.View) error {
	switch topic := string(v.Topic()); {
	case topic == state.Topic:
		empty := v.PreparedOffset() == 0
		if err := state.Each(v.Body(), func(c state.Change) error {
			if empty = false; !mergeable(c.Kind) {
				return errNeedsMaster
			}
			return nil
		}); err != nil || empty {
			return err
		}
	case topic == meta.OpTopic:
	case meta.SendForbidden(topic):
		return errNeedsMaster
	default:
		return s.divertMessage(v)
	}
	if _, err := s.side.append(entry{kindProgress, v}); err != nil {
		return err
	}
	return s.Store.ApplyToFork(v)
}

// divertMessage writes the message before the progress, so a crash can repeat it but not lose it.
func (s *Service) divertMessage(v *message.View) error {
	d := redraft(v)
	d.PreparedOffset, d.SysFlag = 0, d.SysFlag&^message.FlagTransactionMask
	d.Properties = v.Properties().Without(nil, holdsBack)
	plain, err := encode(d, v.StoreTimestamp())
	if err != nil {
		return err
	}
	entries := []entry{{kindWaiting, plain}}
	settlement, err := s.settlement(v)
	if err != nil {
		return err
	}
	if settlement != nil {
		entries = append(entries, entry{kindProgress, settlement})
	}
	at, err := s.side.append(entries...)
	if err != nil {
		return err
	}
	if s.enqueue(at, plain); settlement == nil {
		return nil
	}
	return s.Store.ApplyToFork(settlement)
}

// settlement returns the progress that a delivered message implies. It is nil for a delay level,
// whose cursor follows in a record of its own.
func (s *Service) settlement(v *message.View) (*message.View, error) {
	d := timer.Settlement(v)
	if change, ok := pop.Settlement(v); ok {
		record, err := s.Journal.StateEntry(change)
		if err != nil {
			return nil, err
		}
		d = record.Draft
	}
	if d == nil {
		d = s.Transactions.Settlement(v)
	}
	if d == nil {
		return nil, nil
	}
	return encode(d, v.StoreTimestamp())
}

// holdsBack reports whether a property would delay a message again, or refers to this broker.
func holdsBack(name []byte) bool {
	switch string(name) {
	case message.PropDelay, message.PropTransaction, message.PropRealTopic, message.PropRealQueueID,
		message.PropTimerDelaySec, message.PropTimerDelayMs, message.PropTimerDeliverMs, message.PropTimerOutMs,
		timer.PropDueMs, receipt.PropOrigin, message.PropCRC32:
		return true
	}
	return false
}

// redraft returns a draft of the same record. It aliases v.
func redraft(v *message.View) *message.Draft {
	return &message.Draft{
		Topic: string(v.Topic()), QueueID: v.QueueID(), Flag: v.Flag(), SysFlag: v.SysFlag(),
		BornTimestamp: v.BornTimestamp(), BornHost: v.BornHost(), StoreHost: v.StoreHost(),
		ReconsumeTimes: v.ReconsumeTimes(), PreparedOffset: v.PreparedOffset(),
		Body: v.Body(), Properties: v.Properties(),
	}
}

func encode(d *message.Draft, storeMs int64) (*message.View, error) {
	if err := d.Prepare(); err != nil {
		return nil, err
	}
	v := new(message.View)
	return v, v.Parse(d.Encode(nil, 0, 0, storeMs))
}
