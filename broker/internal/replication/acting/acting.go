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
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

const sideLogFile = "castor.acting"

var (
	errNeedsMaster  = code.New(code.ServiceNotAvailable, "an acting master cannot make this change")
	errBelowMinimum = code.New(code.ServiceNotAvailable,
		"too few replicas are in sync for this change (minInSyncReplicas, minInSyncZones)")
)

// Settler is the projection of a kind of message whose delivered copy also records the progress.
type Settler interface {
	// Settlement returns the record that stands for that progress when the copy, v, goes to another
	// broker. v has the mark of the settler's kind. The result is nil if v settles nothing.
	Settlement(v *message.View) *message.Draft
}

// Awaiter is a Settler whose settlements are marked state records, which must not be repeated.
type Awaiter interface {
	// Awaits reports whether the message that v settles is pending. It may block on the disk.
	Awaits(v *message.View) (bool, error)
}

// Store is the part of store.Store that this package uses.
type Store interface {
	ApplyToFork(v *message.View) error
	BeginFork(divert func(*message.View) error) error
	BeginMasterFork(divert func(*message.View) error) error
	Dir(elem ...string) string
	Dispatched() int64
	EndFork() error
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Config    func() *conf.Broker
	Tables    *state.Tables
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Store     Store
	Journal   *journal.Journal
	Settlers  map[rocketmq.MarkKind]Settler
	Client    *remoting.Client
	FS        vfs.FS
	Log       *zap.Logger
}

// Service implements ha.Progress.
type Service struct {
	Deps
	side    *sideLog // Open between Begin and End.
	waiting atomic.Int64
	escaped atomic.Int64

	mu sync.Mutex
	// outbox holds, by subscribed topic, the positions in the side log of the messages that wait.
	//
	// Invariant: each list rises strictly, and only its first message leaves.
	// Invariant: between Begin and End, waiting is the sum of the lengths of the lists.
	outbox map[string][]int64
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
	_, err := s.CommitLog.Scan(s.Store.Dispatched(), s.CommitLog.End(), func(_ int64, v *message.View) error {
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

func isMarked(v *message.View) bool { return rocketmq.MarkOf(v) != rocketmq.Mark{} }

// holdsOnly reports whether a record consists of state changes that are all allowed.
func holdsOnly(v *message.View, allowed func(*state.Change) bool) bool {
	if string(v.Topic()) != state.Topic || isMarked(v) {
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
	s.side, err = openSideLog(s.FS, s.Store.Dir(sideLogFile))
	if err != nil {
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

// repeatable reports whether a change is one that consumers make again if it is lost. An operator's
// change is not.
func (s *Service) repeatable(c *state.Change) bool {
	switch c.Kind {
	case state.KindTopicPut:
		return strings.HasPrefix(c.Topic, message.RetryPrefix)
	case state.KindGroupPut:
		_, exists := s.Tables.Group(c.Group)
		return !exists && s.Config().AutoCreateSubscriptionGroup && isAutomatic(c.GroupConfig)
	case state.KindResetPut, state.KindDelayOffsetPut:
		return false
	}
	return mergeable(c.Kind)
}

// isAutomatic reports whether a consumer would create a group with this configuration.
func isAutomatic(g *body.SubscriptionGroupConfig) bool {
	return bytes.Equal(fastjson.Marshal(g), fastjson.Marshal(new(meta.DefaultGroup(g.GroupName))))
}

// divert takes a record that a master would append to the log.
func (s *Service) divert(v *message.View) error {
	switch topic := string(v.Topic()); {
	case topic == state.Topic:
		empty := !isMarked(v)
		if err := state.Each(v.Body(), func(c state.Change) error {
			if empty = false; !mergeable(c.Kind) {
				return errNeedsMaster
			}
			return nil
		}); err != nil || empty {
			return err
		}
	case rocketmq.TopicIs(topic, rocketmq.Progress):
	case rocketmq.TopicIs(topic, rocketmq.NoSends):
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
	d := rocketmq.Escape.Draft(v, v.StoreHost(), nil)
	d.Topic = string(v.Topic())
	d.QueueID = v.QueueID()
	d.SysFlag &^= message.FlagTransactionMask
	plain, err := encode(&d, v.StoreTimestamp())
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
	s.enqueue(at, plain)
	if settlement == nil {
		return nil
	}
	return s.Store.ApplyToFork(settlement)
}

// settlement returns the progress that a delivered message implies, or nil.
func (s *Service) settlement(v *message.View) (*message.View, error) {
	if settler := s.Settlers[rocketmq.MarkOf(v).Kind]; settler != nil {
		if d := settler.Settlement(v); d != nil {
			return encode(d, v.StoreTimestamp())
		}
	}
	return nil, nil
}

// replay returns a draft of the same record, with its mark. It aliases v.
func replay(v *message.View, host netip.AddrPort) *message.Draft {
	d := rocketmq.Replay.Draft(v, host, nil)
	d.Topic = string(v.Topic())
	d.QueueID = v.QueueID()
	d.PreparedOffset = v.PreparedOffset()
	return &d
}

func encode(d *message.Draft, storeMs int64) (*message.View, error) {
	if err := d.Prepare(); err != nil {
		return nil, err
	}
	v := new(message.View)
	return v, v.Parse(d.Encode(nil, 0, 0, storeMs))
}
