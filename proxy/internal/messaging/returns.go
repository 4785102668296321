package messaging

import (
	"bytes"
	"hash/maphash"
	"sync"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/upstream"
)

// A proxy gives a message back if its consumer has left, or if its delivery has broken off. The first return
// does not count as a retry, because it may be an accident. Later ones do, so that a message which kills its
// consumers, or is too large for their client, becomes a dead letter.

const (
	// maxReturns is the least number of returned messages that a proxy remembers.
	maxReturns = 100_000
	// refusedDelayMs lets other messages pass one that a client has refused. Apache's proxy waits as long.
	refusedDelayMs = 1000
)

// giveBack makes messages that were not sent to the client visible again, without counting a retry.
func (s *Service) giveBack(caller *upstream.Caller, p *popRequest, list []convert.Delivery) {
	s.giveBackBroken(caller, p, list, nil)
}

// giveBackBroken is giveBack after a failed delivery. suspect is the largest message of list whose writing had
// begun, or nil. If the client has refused any message for its size, it refuses that one too.
func (s *Service) giveBackBroken(
	caller *upstream.Caller, p *popRequest, list []convert.Delivery, suspect *convert.Delivery,
) {
	c, cancel := background(caller)
	defer cancel()
	inParallel(len(list), func(i int) {
		d := &list[i]
		isRefused := d == suspect && s.returns.noteBreak(s.returns.identify(p.fields.ConsumerGroup, &d.Record))
		var delayMs int64
		if isRefused {
			delayMs = refusedDelayMs
		}
		_, _ = s.changeLease(c, p.leaseOf(d), delayMs, !isRefused) // Otherwise the lease expires.
	})
}

// returnUnfinished makes a message of a consumer that has left visible after a delay.
func (s *Service) returnUnfinished(c *call, r *renewal, delayMs int64) {
	_, _ = s.changeLease(c, r.lease, delayMs, s.returns.isFirst(r.message)) // Otherwise the lease expires.
}

// cutBeforeRefused gives back the rest of an ordered batch from a refused message on, unless that is the first
// of its queue or lite topic. The ones before it could otherwise never be delivered, and it would use up no retry.
func (s *Service) cutBeforeRefused(c *call, p *popRequest, list []convert.Delivery) []convert.Delivery {
	if !p.fields.Order && p.liteClient == "" {
		return list
	}
	for i := 1; i < len(list); i++ {
		if inOneSequence(&list[i-1].Record, &list[i].Record) && s.isRefused(p, &list[i]) {
			s.giveBack(c.caller, p, list[i:])
			return list[:i]
		}
	}
	return list
}

func inOneSequence(a, b *message.View) bool {
	liteTopic := func(v *message.View) []byte { return v.Properties().Lookup(rocketmq.PropLiteTopic) }
	if name := liteTopic(a); name != nil {
		return bytes.Equal(name, liteTopic(b))
	}
	return a.QueueID() == b.QueueID()
}

// isRefused reports whether a delivery of the message has broken off, and not at its first return.
func (s *Service) isRefused(p *popRequest, d *convert.Delivery) bool {
	r := &s.returns
	id := r.identify(p.fields.ConsumerGroup, &d.Record)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newer[id] || r.older[id]
}

// returns remembers the messages that were last given back.
type returns struct {
	seed maphash.Seed

	mu sync.Mutex
	// The values say whether a client has refused the message.
	newer, older map[uint64]bool
}

// identify returns a hash that a message shares with its retries in a group.
func (r *returns) identify(group string, v *message.View) uint64 {
	type identity struct {
		group       string
		key         uint64
		bornMs      int64
		bytesOfBody int
	}
	key := maphash.Bytes(r.seed, v.Properties().Lookup(message.PropUniqueKey))
	return maphash.Comparable(r.seed, identity{group, key, v.BornTimestamp(), len(v.Body())})
}

// isFirst notes the return of a message, and reports whether no earlier one is known.
func (r *returns) isFirst(id uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.noteLocked(id)
}

// noteBreak notes the return of a message whose delivery has broken off, and reports whether it counts as refused.
func (r *returns) noteBreak(id uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	isRefused := r.noteLocked(id)
	r.newer[id] = isRefused
	return isRefused
}

// noteLocked notes a return, and reports whether an earlier one is known.
func (r *returns) noteLocked(id uint64) bool {
	isRefused, known := r.newer[id]
	if !known {
		isRefused, known = r.older[id]
	}
	if r.newer == nil || len(r.newer) >= maxReturns {
		r.older = r.newer
		r.newer = map[uint64]bool{}
	}
	r.newer[id] = isRefused
	return known
}
