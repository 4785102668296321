package lmq

import (
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// Users divide the table's memory. The operation that creates a queue or a client states its user (users.go). What
// has none is divided among the parent topics, and the LMQs that have neither count as one further owner.

const (
	// maxQueues bounds the queues of a broker, and also its subscriptions.
	maxQueues = 16 << 20
	// usualNameLen is the length of a queue's name that limits.LMQKind includes.
	usualNameLen = 48
	// usualClientIDLen is the length up to which the id of a client is not charged.
	usualClientIDLen = 128
)

// usage describes the memory of a set of queues, with the clients that subscribe to them.
type usage struct {
	queues int64
	excess int64 // It is the sum of limits.Excess over the names of the queues and of the clients.
}

// units returns the memory in the units of Table.Size.
func (u usage) units() int64 { return u.queues + limits.LMQKind.Units(u.excess) }

func (u *usage) add(sign int64, other usage) {
	u.queues += sign * other.queues
	u.excess += sign * other.excess
}

func usageOfQueue(name string) usage {
	return usage{queues: 1, excess: limits.Excess(len(name), usualNameLen)}
}

func usageOfClient(id string) usage { return usage{excess: limits.Excess(len(id), usualClientIDLen)} }

// charge adds to the usage of the user with an index, or else to that of the parent with an index. With a sign of
// -1 it takes from it.
func (d *directory) charge(parent uint32, user userID, sign int64, u usage) {
	d.total.add(sign, u)
	switch {
	case user != noUser:
		d.users.list[user-1].used.add(sign, u)
	case parent == 0:
		d.parentless.add(sign, u)
	default:
		d.parents[parent].used.add(sign, u)
	}
}

// Size returns the memory of the table, in units of a queue with a short name and one consumer group.
func (t *Table) Size() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sizeLocked()
}

func (t *Table) sizeLocked() int64 {
	u := t.total
	u.queues = max(u.queues, int64(t.links.len()))
	return u.units()
}

// Limit returns how many queues with short names there is memory for, and how many subscriptions.
func (t *Table) Limit() int { return int(t.Memory.Limit(maxQueues)) }

// fitsLocked reports whether a user may add so much to the queues of a parent topic. The user may be empty, and an
// empty parent stands for the LMQs. The lite topics without a user count against all who add to their parent.
func (t *Table) fitsLocked(parent, user string, growth usage) bool {
	t.Memory.Set(t.sizeLocked())
	own := t.users.usageOf(user)
	if p := t.parentsByName[parent]; p != nil {
		own.add(1, p.used)
	} else if parent == "" && user == "" {
		own = t.parentless
	}
	return limits.Fits(int64(t.Limit()), t.total.units(), own.units(), growth.units())
}

// maxTail bounds the units that wait for a checkpoint.
const maxTail = 4 << 20

// Admit returns the reason why a queue takes no message of a user now, if at most quota queues may have had
// one. Messages that are not confirmed yet do not count. isNew is set if the queue does not exist.
func (t *Table) Admit(queue, user string, quota int) (isNew bool, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tail.len() >= maxTail {
		return false, code.New(code.SystemBusy,
			"%d entries of light message queues wait to be saved; send again later", t.tail.len())
	}
	id := t.find(queue)
	if id != none && t.entries.at(id).next > 0 {
		return false, nil
	}
	if t.filled >= quota {
		return false, code.New(code.LMQQuotaExceeded,
			"%.255q would be one more than the %d LMQs and lite topics that are allowed", queue, quota)
	}
	parent, name, isLite := rocketmq.SplitLiteQueue(queue)
	if !isLite {
		parent = ""
		name = queue
	}
	if id != none || t.fitsLocked(parent, user, usageOfQueue(name)) {
		return id == none, nil
	}
	return false, code.New(code.LMQQuotaExceeded,
		"%.255q would exceed the memory for %d LMQs and lite topics with short names", queue, t.Limit())
}

// Growth sums what the subscriptions of one request would add to a table. The zero value is empty.
type Growth struct {
	// User, which may be empty, has sent the request.
	User  string
	added usage
}

// FitsSubscriptions adds a client's subscriptions to the growth of its request, and reports whether
// there is memory for all of it. Those that add nothing always fit.
func (t *Table) FitsSubscriptions(growth *Growth, k GroupKey, clientID string, names []string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := growth.added
	if g := t.groups[k]; g == nil || g.clients[clientID] == nil {
		growth.added.add(1, usageOfClient(clientID))
	}
	p := t.parentsByName[k.Parent]
	for _, name := range names {
		if t.findLite(p, name) == none {
			growth.added.add(1, usageOfQueue(name))
		}
	}
	return growth.added == before || t.fitsLocked(k.Parent, growth.User, growth.added)
}
