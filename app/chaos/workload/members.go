package workload

import (
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// This file holds the members of a broadcasting consumer group. They ask as a proxy does for them.

const (
	broadcastGroup = "broadcasting"
	// memberOf separates the two parts in the name of a member.
	memberOf = " member of "
	// lateJoin is the mean time after which LateMember joins.
	lateJoin = 6 * time.Second
	// memberFailures is how often a member fails on a troublesome message. That takes longer than
	// the time between two copies of its position to the log.
	memberFailures = 4
	// popsPerProxy is the mean number of pops after which the proxy of MovingMember restarts.
	popsPerProxy = 16
)

// group returns the name of the consumer's group.
func (c Consumer) group() string {
	if c.Broadcasts() {
		return broadcastGroup
	}
	return string(c)
}

// Broadcasts reports whether the consumer is a member of the broadcasting group.
func (c Consumer) Broadcasts() bool { return strings.HasSuffix(string(c), memberOf+broadcastGroup) }

// owes reports whether a consumer must receive the message.
func (l *FlowLog) owes(c Consumer, m *Message) bool {
	joinedBefore := !l.lateJoined.IsZero() && l.lateJoined.Before(m.Created)
	return c != LateMember || joinedBefore
}

// membership is what a proxy knows of a member.
type membership struct {
	// connectedMs is the true time of the join, and statedMs the one that the next pop states.
	connectedMs, statedMs int64
	// confirmed is set once the member has received a message. Its join is in the log by then.
	confirmed bool
}

func newMembership() membership {
	now := time.Now().UnixMilli()
	return membership{connectedMs: now, statedMs: now}
}

// asMember adds the member's name to a request, if the consumer is one.
func (p *popper) asMember(h header.Appender) header.Appender {
	if !p.consumer.Broadcasts() {
		return h
	}
	return rocketmq.WithFields(h, receipt.MemberField, string(p.consumer),
		receipt.JoinedField, strconv.FormatInt(p.statedMs, 10))
}

// noteJoin reads the answer to a member's pop.
func (p *popper) noteJoin(reply *remoting.Reply) {
	text, _ := reply.Ext(receipt.JoinedField)
	joinedMs, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return
	}
	p.statedMs = min(p.statedMs, joinedMs)
	p.confirmed = p.confirmed || len(reply.Body) > 0
	p.w.Inspect(func(*History) {
		if p.consumer == LateMember && p.flowLog.lateJoined.IsZero() {
			p.flowLog.lateJoined = time.Now()
		}
	})
}

// settleAsMember acknowledges what it does not fail on. The proxy of MovingMember then sometimes
// restarts, and takes the member for a new one.
func (p *popper) settleAsMember(leases []lease) {
	for _, l := range leases {
		if !l.message.troublesome() || l.earlier >= memberFailures {
			p.ack(l, false)
		}
	}
	switch {
	case p.consumer != MovingMember:
	case p.w.rewinds.Load() > 0: // The record of the join may be among the losses.
		p.statedMs = min(p.statedMs, p.connectedMs)
	case p.confirmed && p.w.draw(popsPerProxy) == 0:
		p.statedMs = time.Now().UnixMilli()
	}
}
