package produce

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// queueFull reports whether the sends that wait for their confirmation leave an owner no room.
//
// Sends are counted for their owners only while the queue is half full, which spares all others a
// lock. Those that are not counted are taken for the caller's.
func (s *Service) queueFull(owner limits.Owner) bool {
	limit := int64(s.deps.Config().SendThreadPoolQueueCapacity)
	waiting := int64(s.deps.Store.Waiting())
	if waiting < limit {
		return false
	}
	counted, own := s.queued.Held(owner)
	return !limits.Fits(limit, waiting, max(waiting-(counted-own), 0), 1)
}

// countQueued adds p to its owner's part of the queue until p is released.
func (s *Service) countQueued(p *pendingSend) {
	p.queued = 2*s.deps.Store.Waiting() >= int(s.deps.Config().SendThreadPoolQueueCapacity)
	if p.queued {
		s.queued.Add(p.owner, 1)
	}
}

// own applies a user's quota of timers or transactions, and names the user in the record. held
// returns how many the log has. The born host identifies a client that has not authenticated.
func (s *Service) own(p *pendingSend, call *brokerapi.Call, which quota.Kind, held func(limits.Owner) int64) error {
	if call.User == "" {
		return nil
	}
	limit := s.deps.Quotas.Limit(call.User, which)
	if limit > 0 {
		p.unapplied = &s.unapplied[which-quota.Timers]
		p.unapplied.Add(p.owner, 1)
		if _, sending := p.unapplied.Held(p.owner); held(p.owner)+sending > limit {
			return s.deps.Quotas.Refuse(call.User, which, call.Version)
		}
	}
	var buf [len(rocketmq.SeparateOwner) + 16]byte
	key := buf[:0]
	if which == quota.Transactions && s.deps.Store.Level() >= format.Level8 {
		key = append(key, rocketmq.SeparateOwner...)
	}
	p.props = message.AppendProp(p.props, rocketmq.PropOwner, p.owner.AppendKey(key))
	return nil
}

// separateUser returns the user if deduplication must keep its keys apart from those of others, and else "".
func (s *Service) separateUser(user string) string {
	if s.deps.Store.Level() < format.Level8 || !s.deps.Owners.Restricts(user) {
		return ""
	}
	return user
}

// addressReplies binds the replies to a request to the user that sends it. A request that is passed
// on keeps its address.
func (s *Service) addressReplies(call *brokerapi.Call, topic string, props *clientProps) {
	address := rocketmq.ParseReplyAddress(string(props.replyTo))
	if call.User != "" && address.Owner == "" && !rocketmq.IsGroupTopic(topic) {
		address.Owner = call.Owner().Key()
		address.Topic = topic
		props.text = rocketmq.WithReplyAddress(props.text, address.String())
	}
}
