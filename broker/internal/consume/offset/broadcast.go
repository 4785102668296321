package offset

import (
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/store/state"
)

const (
	// broadcastSuffix turns a group's name into the one under which its broadcast offsets are
	// committed. The result is not a valid group name.
	broadcastSuffix = "@broadcast"
	// maxBroadcastReaders bounds the tracked positions. Further readers rely on their own offsets.
	maxBroadcastReaders = 1 << 18
)

// Broadcasts tracks the positions of broadcasting consumers. Such consumers keep their own offsets,
// but a proxy starts without any, and a consumer that switches between a proxy and the broker has
// stale ones. In both cases the broker tells the reader where to continue.
type Broadcasts struct {
	offsets *Service
	config  func() *conf.Broker
	online  func(group, clientID string) bool

	mu        sync.Mutex
	positions map[reader]*memberPosition
	// Invariant: weights holds the sum of reader.weight over positions, by their owners.
	weights limits.Holdings
}

type reader struct {
	clientID string
	key      Key
}

// weight returns the memory of a position, in units of one with short names.
func (r reader) weight() int64 { return 1 + limits.ReadingKind.Units(excessOf(r.key, r.clientID)) }

type memberPosition struct {
	owner      limits.Owner // It is that of the first pull.
	offset     int64
	viaProxy   bool
	lastPullMs int64
	// deletedBefore is the log offset of the topic's last deletion, as the last pull has found it.
	deletedBefore int64
}

// NewBroadcasts returns an empty tracker. online reports whether a consumer is connected.
func NewBroadcasts(s *Service, config func() *conf.Broker, online func(group, clientID string) bool) *Broadcasts {
	return &Broadcasts{
		offsets: s, config: config, online: online, positions: map[reader]*memberPosition{},
		weights: limits.Holdings{Memory: s.Refusals.Open(limits.ReadingKind)},
	}
}

// Redirect returns the offset at which a client must continue instead of the requested one, if any.
func (b *Broadcasts) Redirect(clientID string, req *brokerapi.PullRequest, mayBlock bool) (int64, bool, error) {
	var last memberPosition
	b.mu.Lock()
	p, known := b.positions[reader{clientID, req.GroupQueue}]
	if known {
		last = *p
	}
	b.mu.Unlock()
	lacksOffset := req.ProxyBroadcast && req.Offset < 0
	if known && b.isOutdated(req.Topic, &last) {
		if _, restored := b.offsets.Tables.Restored(req.Topic); !restored {
			return 0, req.Offset != 0, nil
		}
	}
	if known {
		return last.offset, lacksOffset || last.viaProxy != req.ProxyBroadcast, nil
	}
	if !lacksOffset {
		return 0, false, nil
	}
	if offset, ok := b.offsets.Tables.Offset(req.Group+broadcastSuffix, req.Topic, req.QueueID); ok {
		return offset, true, nil
	}
	q := b.offsets.Queues.Get(req.Topic, req.QueueID)
	if zero, err := b.offsets.StartsAtZero(q, mayBlock); zero || err != nil {
		return 0, zero, err
	}
	return q.Max(), true, nil
}

// Record notes the offset at which a client reads the queue of req, unless its owner has its share of
// the positions.
func (b *Broadcasts) Record(o limits.Owner, clientID string, req *brokerapi.PullRequest, offset int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := reader{clientID, req.GroupQueue}
	p := b.positions[r]
	if p == nil {
		total, own := b.weights.Held(o)
		if !limits.Fits(b.weights.Memory.Limit(maxBroadcastReaders), total, own, r.weight()) {
			return
		}
		b.weights.Add(o, r.weight())
		p = &memberPosition{owner: o}
		b.positions[reader{strings.Clone(clientID), req.Clone()}] = p
	}
	deletedBefore, _ := b.offsets.Tables.DeletedBefore(req.Topic)
	*p = memberPosition{
		owner: p.owner, offset: offset, viaProxy: req.ProxyBroadcast, lastPullMs: b.offsets.Clock.NowMs(),
		deletedBefore: deletedBefore,
	}
}

// isOutdated reports whether a topic has been deleted since the last pull of a position. Its reader is then sent to
// the start of the next topic of that name. The tables say so on every replica.
func (b *Broadcasts) isOutdated(topic string, p *memberPosition) bool {
	deletedBefore, _ := b.offsets.Tables.DeletedBefore(topic)
	return deletedBefore > p.deletedBefore
}

// Len returns the number of tracked positions.
func (b *Broadcasts) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.positions)
}

// Sweep forgets inactive clients. On the master, it also commits each group's lowest position.
func (b *Broadcasts) Sweep(nowMs int64) {
	term := b.offsets.Journal.Accepting()
	var changes []state.Change
	for k, lowest := range b.expire(nowMs) {
		offset := lowest.offset
		group := k.Group + broadcastSuffix
		old, ok := b.offsets.Tables.Offset(group, k.Topic, k.QueueID)
		unchanged := ok && old == offset
		if offset < 0 || unchanged || term == nil {
			continue
		}
		if b.offsets.Meta.AdmitOffset(lowest.owner, group, k.Topic, k.QueueID) == nil { // A refusal is logged.
			changes = append(changes, state.OffsetPut(group, k.Topic, k.QueueID, offset))
		}
	}
	if len(changes) == 0 {
		return
	}
	if err := term.Propose(nil, changes...); err != nil {
		b.offsets.Log.Warn("cannot store the offsets of broadcasting consumer groups; will retry",
			zap.Error(err), zap.Int("queues", len(changes)))
	}
}

// expire drops inactive clients and returns the lowest remaining position in each queue.
func (b *Broadcasts) expire(nowMs int64) map[Key]memberPosition {
	c := b.config()
	lowest := map[Key]memberPosition{}
	b.mu.Lock()
	defer b.mu.Unlock()
	for r, p := range b.positions {
		idleMs := nowMs - p.lastPullMs
		expired := idleMs > 1000*c.BroadcastOffsetExpireMaxSecond
		if !expired && idleMs > 1000*c.BroadcastOffsetExpireSecond {
			expired = !b.online(r.key.Group, r.clientID)
		}
		low, ok := lowest[r.key]
		isLowest := !ok || p.offset < low.offset
		if expired {
			delete(b.positions, r)
			b.weights.Add(p.owner, -r.weight())
		} else if !b.isOutdated(r.key.Topic, p) && isLowest {
			lowest[r.key] = *p
		}
	}
	return lowest
}

// WasBroadcast reports whether a group has read a queue by broadcast, and never otherwise.
func (s *Service) WasBroadcast(k Key) bool {
	_, shared := s.Stored(k)
	_, broadcast := s.Tables.Offset(k.Group+broadcastSuffix, k.Topic, k.QueueID)
	return broadcast && !shared
}
