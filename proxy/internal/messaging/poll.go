package messaging

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// minPollMargin is the least part of a client's deadline that a long poll leaves for the delivery.
	minPollMargin = 500 * time.Millisecond
	// visitInterval is how long a receive waits on one group before it looks at the others again.
	visitInterval = 500 * time.Millisecond
	// overdue is how late the reply to a pop may be before its broker is probed.
	overdue = 250 * time.Millisecond
)

// pollTime returns how long a receive or a pull may wait. Older clients state that only in their
// settings. As Java's ReceiveMessageActivity does, it leaves half of their request timeout. Unlike
// Java, it serves a request whose deadline is nearer than the shortest poll.
func (s *Service) pollTime(c *call, asked *durationpb.Duration) time.Duration {
	settings := s.findSession(c).currentChannel().settings()
	shortest := millis(s.Config.MinPollMs)
	wait := millis(s.Config.MaxPollMs)
	if asked = cmp.Or(asked, settings.GetSubscription().GetLongPollingTimeout()); asked != nil {
		wait = min(max(asked.AsDuration(), shortest), wait)
	}
	deadline, ok := c.ctx.Deadline()
	if !ok {
		return wait
	}
	left := time.Until(deadline)
	margin := max(minPollMargin, min(settings.GetRequestTimeout().AsDuration(), left)/2)
	return max(0, min(wait, left-margin))
}

// popAny returns the messages of the first broker that has any. It waits on one broker at a time,
// since a second waiting pop would take messages that have to be given back. Only a refusal by the
// named broker, or by all, ends the receive: the client learns of the others when it names them.
func (s *Service) popAny(
	c *call, client *session, p *popRequest, req *mqv2.ReceiveMessageRequest,
) ([]convert.Delivery, error) {
	named := req.MessageQueue.Broker.GetName()
	refused := map[string]bool{}
	outcome := errNoMessage
	for round := 0; ; round++ {
		topic, err := s.Cluster.Topic(c.ctx, p.fields.Topic, false)
		if err != nil {
			return nil, err
		}
		if topic.Type == liteParent && !req.AutoRenew { // A lite simple consumer always names the first group.
			named = ""
		}
		brokers := popOrder(topic, named, req.AutoRenew, round)
		static := len(topic.Owners) > 0
		if len(brokers) == 0 {
			return nil, errNotReadable(p.fields.Topic)
		}
		if static && p.fields.AttemptID != "" {
			if broker := client.brokerOf(p.fields.AttemptID); broker != "" { // The client has missed that answer.
				return s.popFrom(c, client, *p, broker)
			}
		}
		answering := slices.DeleteFunc(slices.Clone(brokers),
			func(b string) bool { return refused[b] || s.Cluster.Silent(b) })
		onlyChoice := len(brokers) == 1 && !static
		if len(answering) == 0 || onlyChoice {
			return s.popFrom(c, client, *p, brokers[0])
		}
		for i, broker := range answering {
			brief := *p
			brief.until = time.Now()
			if i == 0 && round > 0 {
				brief.until = brief.until.Add(min(visitInterval, time.Until(p.until)))
			}
			list, err := s.visit(c, client, brief, broker)
			if err == nil || errors.Is(err, errFilterChanged) {
				return list, err
			}
			if broker == named && !static && !isPassedOver(err) {
				return list, err
			}
			// A broker that has refused is not asked again, because it would refuse at once.
			refused[broker] = !errors.Is(err, errNoMessage)
			if static && !isPassedOver(err) { // The client may never name that group.
				outcome = err
			}
			if i == 0 && round > 0 && errors.Is(err, errNoMessage) && !s.Cluster.Silent(broker) {
				clock.Pause(c.ctx, time.Until(brief.until)) // A closed link answers at once.
			}
		}
		if c.ctx.Err() != nil || time.Until(p.until) < 2*replyMargin {
			return nil, outcome
		}
	}
}

// popOrder returns the brokers that a round of a receive asks. The named one is the first, if it still
// serves the topic, and the only one for a push consumer, which has a receive for each.
//
// The queues of a static topic move to groups that a client does not name until its next route. The
// first round therefore asks all in a random order, so that a busy one starves no other, and later
// rounds wait on a group that owns a queue. The brokers keep a queue's items in order.
func popOrder(topic *upstream.Topic, named string, pushes bool, round int) (brokers []string) {
	for _, shard := range topic.Shards {
		if shard.Readable > 0 {
			brokers = append(brokers, shard.Broker)
		}
	}
	if len(brokers) == 0 {
		return nil
	}
	first := slices.Index(brokers, named)
	if first < 0 {
		first = int(topic.Turn.Add(1) % uint32(len(brokers)))
	}
	brokers = slices.Concat(brokers[first:], brokers[:first])
	switch static := len(topic.Owners) > 0; {
	case static && round == 0:
		rand.Shuffle(len(brokers), func(i, j int) { brokers[i], brokers[j] = brokers[j], brokers[i] })
	case static:
		owner := max(slices.IndexFunc(brokers, func(b string) bool { return slices.Contains(topic.Owners, b) }), 0)
		brokers[0], brokers[owner] = brokers[owner], brokers[0]
	case pushes:
		return brokers[:1]
	}
	return brokers
}

// isPassedOver reports whether another group may serve a receive after this error.
func isPassedOver(err error) bool {
	return errors.Is(err, errNoMessage) || upstream.HasCode(err, code.ServiceNotAvailable)
}

// visit is popFrom, but gives up if the broker turns out to be silent. A slow one is waited for.
func (s *Service) visit(c *call, client *session, p popRequest, broker string) ([]convert.Delivery, error) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	defer time.AfterFunc(time.Until(p.until)+overdue, func() {
		for ticks := time.Tick(overdue); !s.Cluster.Silent(broker); {
			s.Cluster.Probe(broker)
			select {
			case <-ticks:
			case <-ctx.Done():
				return
			}
		}
		cancel()
	}).Stop()
	list, err := s.popFrom(&call{ctx: ctx, conn: c.conn, caller: c.caller, owner: c.owner}, client, p, broker)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return nil, errNoMessage
	}
	return list, err
}
