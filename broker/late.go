package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// A service gets its dependencies when it is constructed. Five links must be made later, and this file
// says why for each. None of them is used before Run.
//
//  1. The store, with what is opened before it, learns of the services.
//  2. The ports get their handlers.
//  3. The journal, the catalog and the clock ask replication.
//  4. The services below the kinds ask the kinds.
//  5. The services that release messages ask package unread.
//
// A subscription to events, such as meta.Catalog.Subscribe, is not among them. Its publisher asks
// nothing, and works without a listener.

// Link 1. Recovery applies the log to the projections, so those exist before the store. The users, the
// settings and TLS decide how the store and the ports are opened, so they do too. All services need the store,
// so none of these parts can get one at its construction. connectSettings in reconfigure.go belongs here.

// connectTLS lets name servers answer without being members. Their addresses change while the broker runs.
func (b *Broker) connectTLS() {
	b.tls.AllowForeign(func(addr string) bool { return slices.Contains(b.names.NameServers(), addr) })
}

// connectUsers lets access control write to the log.
func (b *Broker) connectUsers() {
	b.access.Removals = b.store.Removals
	b.access.Connect(b.journal, b.definitions, b.store.Level)
}

// connectProjections gives the projections what they need once recovery has ended.
func (b *Broker) connectProjections() {
	b.derived.lmqs.Memory = b.memory.lmqs
	b.derived.lmqs.Attach(b.store, b.clk, b.polls.Arrived)
	b.derived.compaction.GivesUp = b.journal.GivesUpAlone
}

// connectRetention tells the store what it must keep, and where it finds the copies of kept messages.
func (b *Broker) connectRetention() {
	b.store.Copies = b.waiting
	b.store.Pins.HasUnread.Store(new(b.unread.HasUnreadBelow))
	b.store.SetGrace(func() (store.Retention, int64) {
		c, untilMs := b.grace.InForce()
		return retentionOf(c), untilMs
	})
	b.waiting.Attach(b.kinds.Waiting)
}

// Link 2. The services need the broker's address, which is known only once its port is bound. The port for
// metrics answers health checks during recovery. So both listen before they have anything to serve, which
// connectHandlers in handlers.go and connectMetrics in metrics.go then give them.

// sendWindow returns how many bytes of sends a master leaves unconfirmed, and a follower forwards at once.
func (b *Broker) sendWindow() int64 { return b.ha.Window() }

// forwardsStrangers implements pull.Deps.ForwardsStrangers. The forwarder comes with the handlers.
func (b *Broker) forwardsStrangers() bool {
	return rpc.ForwardsStrangers(b.store.Pins.FollowsJava.Load(), b.server.Forwarder.Lane.Busy())
}

// lateReplication is link 3. Replication waits for the group's time, begins a term of the journal, and creates
// the system topics. So it is constructed after the clock, the journal and the catalog, which ask it in turn.
type lateReplication struct{ b *Broker }

// Replicated tells the journal whether a replica may have a sound copy of a damaged record.
func (l lateReplication) Replicated() bool { return l.b.ha.Replicated() }

// AdmitCompaction implements meta.Deps.AdmitCompaction.
func (l lateReplication) AdmitCompaction() error {
	if l.b.derived.retirement.Stage() != adminext.Serving {
		return errors.New("the broker group is being retired, and could not move a compacted topic to another group")
	}
	return nil
}

// peersTimeout bounds the question to the controllers for the replicas whose clocks are compared.
const peersTimeout = 500 * time.Millisecond

// OtherClocks returns the addresses of the other replicas, as far as they are known.
func (l lateReplication) OtherClocks(ctx context.Context) []string {
	b := l.b
	if !b.conf.Load().EnableControllerMode {
		return b.group.Others()
	}
	if peers := b.readiness.Peers(); len(peers) > 0 {
		return peers
	}
	ctx, cancel := context.WithTimeout(ctx, peersTimeout)
	defer cancel()
	peers, _ := b.Peers(ctx) // Without them, the time goes on as on a single broker.
	return peers
}

// lateKinds is link 4. Each kind of message is built on the journal, the catalog and the offsets. The last two,
// and a retirement, must in turn ask all kinds, so that they overlook no message.
type lateKinds struct{ b *Broker }

// connectLMQs makes the journal pass its appends through the LMQs, which number the messages that they list.
func (l lateKinds) connectLMQs() { l.b.journal.Redirect(l.b.derived.lmqAppender) }

// Table returns the table, which is complete once createKinds has returned.
func (l lateKinds) Table() *kind.Table { return &l.b.kinds }

// WaitingTopics implements meta.Deps.Waiting. A kind that cannot tell counts for every topic.
func (l lateKinds) WaitingTopics() map[string]bool {
	topics := map[string]bool{}
	census := kind.Census{Counts: map[adminext.Debt]int64{}}
	for _, k := range l.b.kinds {
		if k.Owes != nil && k.Owes(census) != nil {
			topics[""] = true
		}
	}
	for debt := range census.Counts {
		topics[debt.Topic] = true
	}
	return topics
}

// PinnedBytes implements unread.Deps.OtherPins.
func (l lateKinds) PinnedBytes() int64 { return l.b.relocation.PinnedBytes() }

// Used implements offset.Deps.Used. Only lite topics expire when they are not used.
func (l lateKinds) Used(k offset.Key) { l.b.lite.Used(k) }

// lateUnread is link 5. Package unread reads the catalog, the offsets and the copies to find what is kept.
// They in turn must ask it before they release a message, so that its grace precedes the change in the log.
type lateUnread struct{ b *Broker }

// BeforeUpdate implements meta.Unread.
func (l lateUnread) BeforeUpdate(old, next *body.TopicConfig) []state.Change {
	return l.b.unread.BeforeUpdate(old, next)
}

// BeforeRemoval implements meta.Unread.
func (l lateUnread) BeforeRemoval(topics map[string]bool) []state.Change {
	return l.b.unread.BeforeRemoval(topics)
}

// BeforeSkip implements account.Service.Keeper.
func (l lateUnread) BeforeSkip(topic string) []state.Change { return l.b.unread.BeforeSkip(topic) }

// BeforeRewind implements account.Service.Keeper.
func (l lateUnread) BeforeRewind(topic string) []state.Change { return l.b.unread.BeforeRewind(topic) }

// FirstKept implements offset.Deps.FirstKept.
func (l lateUnread) FirstKept(topic string) map[int32]int64 { return l.b.unread.FirstKept(topic) }

// Deleted implements waiting.Unread.
func (l lateUnread) Deleted() []waiting.Deleted { return l.b.unread.Deleted() }

// Owed implements waiting.Unread.
func (l lateUnread) Owed() []waiting.Queue { return l.b.owed.Waiting() }

// FirstOwed implements waiting.Unread.
func (l lateUnread) FirstOwed(topic string) map[int32]int64 { return l.b.unread.FirstOwed(topic) }
