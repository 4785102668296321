// Package brokertest is the ground on which tests run one service of a broker: a store in memory,
// a manual clock, a journal, topics, groups and offsets. Only tests may import it.
//
// A test calls New, creates its service, registers it with the journal if it has to, and calls
// Start. The store has no background work, so a record is confirmed and applied by the call that
// flushes it, unless the test has called Hold.
package brokertest

import (
	"maps"
	"math"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

const (
	// StartMs is the time at which the clock starts.
	StartMs = 1_800_000_000_000
	// SegmentSize is the size of a segment of the log.
	SegmentSize = 256 << 10
)

// Host is the broker's address. Nothing listens there.
var Host = netip.MustParseAddrPort("127.0.0.1:10911")

// Broker holds what the services of a broker share. It is also their view of replication.
type Broker struct {
	Clock       *clock.Manual
	FS          *vfs.Mem
	Log         *zap.Logger
	Store       *store.Store
	Journal     *journal.Journal
	Stats       *stats.Recorder
	Meta        *meta.Catalog
	Definitions *definition.Writer
	Offsets     *offset.Service
	Env         *delivery.Env
	// Waiting pins nothing unless a test attaches it.
	Waiting *waiting.Service
	// Jumping is the view of Clock that the terms have.
	Jumping *JumpingClock
	// Term is the term that Start began last.
	Term *journal.Term
	// SendErr and AckErr are returned by CheckSend and CheckAck. Set them
	// only while no other goroutine calls those.
	SendErr, AckErr error

	t      testing.TB
	config atomic.Pointer[conf.Broker]
	limit  atomic.Int64 // nothing beyond this log offset is confirmed
	epoch  int32
}

// New returns a replica named "b" that is closed with the test. keys, which may be nil, override
// the default configuration.
func New(t testing.TB, keys map[string]string, projections ...projection.Projection) *Broker {
	t.Helper()
	all := map[string]string{"brokerName": "b", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1"}
	maps.Copy(all, keys)
	cfg, _, err := conf.Load[conf.Broker]("", all, nil)
	check.NoError(t, err)

	b := &Broker{t: t, Clock: clock.NewManual(time.UnixMilli(StartMs)), Log: zap.NewNop()}
	b.config.Store(cfg)
	b.limit.Store(math.MaxInt64)
	b.FS = vfs.NewMem(b.Clock)
	copies := new(waiting.Table)
	definitions := definition.NewTable()
	projections = append(projections,
		projection.InMemory("waiting", copies), projection.InMemory("definitions", definitions))
	b.Store, err = store.Open(store.Config{
		Root: "/store", CommitLogDir: "/store/commitlog", SegmentSize: SegmentSize, QueueFile: 2000,
		StateFile:  filepath.Join(t.TempDir(), "state.db"), // It cannot be in memory.
		Replicated: true, DelayLevels: check.Must(conf.DelayLevels(cfg.MessageDelayLevel)), Projections: projections,
		HotBytes: hotBytes, IndexSlots: 64, IndexItems: 1 << 14, // A test that needs the key index enables it.
		Retention: store.Retention{
			Keep: 72 * time.Hour, MaxUsed: 75, CleanForced: 85, WarningLevel: 90, Force: true, Batch: 10,
		},
	}, b.FS, b.Clock, b.Log)
	check.NoError(t, err)
	b.Store.SetGate(func(written, _ int64) int64 { return min(written, b.limit.Load()) })

	b.Jumping = &JumpingClock{Manual: b.Clock}
	b.Journal = journal.New(b.Store, b.Jumping, func() netip.AddrPort { return Host })
	b.Stats = stats.New(b.Clock, nil)
	b.Waiting = waiting.New(waiting.Deps{
		Table: copies, Store: b.Store, Queues: b.Store.Queues, CommitLog: b.Store.Log, Pins: b.Store.Pins,
		Journal: b.Journal, Clock: b.Clock, Log: b.Log,
	})
	b.Definitions = &definition.Writer{
		Table: definitions, Self: cfg.BrokerName, Clock: b.Jumping, Forked: b.Store.Forked,
	}
	b.Meta = meta.New(meta.Deps{
		Definitions: b.Definitions, Waiting: func() map[string]bool { return map[string]bool{} },
		Store: b.Store, Tables: b.Store.State, Queues: b.Store.Queues,
		Config: b.Config, Clock: b.Clock, Journal: b.Journal, Stats: b.Stats,
	})
	skips := &account.Service{Tables: b.Store.State, Journal: b.Journal, Meta: b.Meta, Clock: b.Clock, Log: b.Log}
	b.Offsets = offset.New(offset.Deps{
		Account: skips, Config: b.Config,
		Store: b.Store, Tables: b.Store.State, Queues: b.Store.Queues, CommitLog: b.Store.Log,
		Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta,
	})
	b.Env = &delivery.Env{
		Store: b.Store, Tables: b.Store.State, Queues: b.Store.Queues, CommitLog: b.Store.Log,
		Journal: b.Journal, Clock: b.Jumping, Log: b.Log, Config: b.Config, Meta: b.Meta,
		Stats: b.Stats,
	}
	b.Journal.Register("offsets", b.Offsets)
	t.Cleanup(func() {
		b.Release()
		b.Journal.Close()
		check.NoError(t, b.Store.Close())
	})
	return b
}

// Config returns the current configuration.
func (b *Broker) Config() *conf.Broker { return b.config.Load() }

// Configure replaces the configuration with an edited copy.
func (b *Broker) Configure(edit func(*conf.Broker)) {
	cfg := *b.Config()
	edit(&cfg)
	b.config.Store(&cfg)
}

// Start confirms the whole log, begins a term as master, and creates the system topics and groups.
func (b *Broker) Start() {
	b.t.Helper()
	b.Release()
	check.NoError(b.t, b.Store.Promote())
	b.epoch++
	b.Term = b.Journal.NewTerm(b.epoch)
	b.Term.Start()
	check.NoError(b.t, b.Meta.CreateSystem())
}

// Demote makes the broker a replica. Waiters of unconfirmed records get store.ErrNotMaster.
func (b *Broker) Demote() {
	b.Store.Demote(store.ErrNotMaster)
	b.Term.Stop()
	b.Journal.EndMastership()
}

// Hold leaves later records unconfirmed, as a missing replica does. Store.Waiting counts the
// appends that wait. If it is called again, it confirms the records up to that call.
func (b *Broker) Hold() {
	b.limit.Store(b.Store.Log.Appended())
	b.Journal.Flush()
}

// Release confirms the records that were held, and ends the hold.
func (b *Broker) Release() {
	b.limit.Store(math.MaxInt64)
	b.Journal.Flush()
}

// CheckSend returns SendErr.
func (b *Broker) CheckSend() error { return b.SendErr }

// CheckAck returns AckErr.
func (b *Broker) CheckAck() error { return b.AckErr }

// Commit applies changes of the state.
func (b *Broker) Commit(changes ...state.Change) {
	b.t.Helper()
	check.NoError(b.t, b.Term.Commit(changes...))
}

// PutTopic stores a readable and writable topic, after the edits and without validation.
func (b *Broker) PutTopic(name string, queues int32, edits ...func(*body.TopicConfig)) {
	b.t.Helper()
	topic := &body.TopicConfig{
		TopicName: name, ReadQueueNums: queues, WriteQueueNums: queues, Perm: rocketmq.PermReadWrite,
		TopicFilterType: "SINGLE_TAG", Attributes: map[string]string{},
	}
	for _, edit := range edits {
		edit(topic)
	}
	b.Commit(state.TopicPut(topic))
}

// PutGroup stores a consumer group with the defaults, after the edits and without validation.
func (b *Broker) PutGroup(name string, edits ...func(*body.SubscriptionGroupConfig)) {
	b.t.Helper()
	group := meta.DefaultGroup(name)
	for _, edit := range edits {
		edit(&group)
	}
	b.Commit(state.GroupPut(&group))
}

// Put appends and flushes a message, and returns its log offset. properties holds names and
// values in turn.
func (b *Broker) Put(topic string, queueID int32, text string, properties ...string) int64 {
	b.t.Helper()
	return b.PutDraft(&message.Draft{
		Topic: topic, QueueID: queueID, BornTimestamp: b.Clock.NowMs(), BornHost: Host, StoreHost: Host,
		Body: []byte(text), Properties: Properties(properties...),
	})
}

// PutDraft prepares, appends and flushes a draft, and returns its log offset.
func (b *Broker) PutDraft(d *message.Draft) int64 {
	b.t.Helper()
	check.NoError(b.t, d.Prepare())
	entries := []commitlog.Entry{check.Must(b.Journal.Entry(d))}
	check.NoError(b.t, b.Term.Append(entries, nil))
	b.Journal.Flush()
	return entries[0].Phy
}

// Messages returns the confirmed messages of a queue.
func (b *Broker) Messages(topic string, queueID int32) (list []*message.View) {
	b.t.Helper()
	q := b.Store.Queues.Get(topic, queueID)
	if q == nil {
		return nil
	}
	for at := q.Min(); at < q.Max(); at++ {
		list = append(list, b.Record(check.Must(b.Store.Unit(q, at)).Phy))
	}
	return list
}

// Record returns the confirmed record at a log offset.
func (b *Broker) Record(phy int64) *message.View {
	b.t.Helper()
	v := new(message.View)
	_, err := b.Store.Record(phy, nil, v)
	check.NoError(b.t, err)
	return v
}

// Properties encodes names and values, which are given in turn.
func Properties(pairs ...string) (encoded []byte) {
	for i := 0; i < len(pairs); i += 2 {
		encoded = append(encoded, pairs[i]+"\x01"+pairs[i+1]+"\x02"...)
	}
	return encoded
}

// NoFirstOffsets is a session.Deps.FirstOffsets that records no start.
func NoFirstOffsets(string, body.ConsumeFromWhere) (none state.Starts) { return none }
