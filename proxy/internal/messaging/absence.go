package messaging

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A client is absent when it has had no call for longer than a live one would. It may have moved to another
// proxy, which then has registered it with the brokers. So its messages are given back only if their broker
// does not list it.

const (
	// heartbeatTimeout exceeds the 10 s between two heartbeats.
	heartbeatTimeout = 12 * time.Second
	// streamTimeout applies after the telemetry stream of a Java client, which tries to open another every second.
	streamTimeout = 2500 * time.Millisecond
	// absenceInterval is the time between two questions about an absent client.
	absenceInterval = time.Second
)

func (s *session) isAbsentLocked(now time.Time) bool {
	return s.calls == 0 && now.Sub(s.lastSeen) >= s.maxWait
}

// checkAbsenceLocked ends the registration of an absent client, and starts to give its messages back.
func (s *session) checkAbsenceLocked(now time.Time) {
	if !s.isAbsentLocked(now) || s.asking || now.Before(s.askAt) {
		return
	}
	ch := s.channel.Swap(nil) // It is that of heartbeats, because a stream is a call.
	if ch == nil && len(s.renewals) == 0 {
		return
	}
	s.asking = true
	s.askAt = now.Add(absenceInterval)
	held := slices.Collect(maps.Values(s.renewals))
	lastSeen := s.lastSeen
	s.service.Cluster.Go("absent client", func(context.Context) {
		if ch != nil {
			ch.leave()
		}
		s.returnIfGone(held, lastSeen)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.asking = false
	})
}

// returnIfGone gives back the messages whose brokers do not list the client, unless it has called since lastSeen.
func (s *session) returnIfGone(held []*renewal, lastSeen time.Time) {
	type source struct{ broker, group string }
	bySource := map[source][]*renewal{}
	for _, r := range held {
		h, _ := convert.ParseHandle(r.handle) // The proxy has written it.
		from := source{h.BrokerName, r.group}
		bySource[from] = append(bySource[from], r)
	}
	var sources panics.Group
	defer sources.Wait()
	for from, list := range bySource {
		sources.Go(func() {
			c, cancel := background(list[0].caller)
			defer cancel()
			log := s.service.Log.With(zap.String("clientId", c.caller.ClientID), zap.String("group", from.group),
				zap.String("broker", from.broker), zap.Int("messages", len(list)))
			listed, err := s.service.isListed(c, from.broker, from.group)
			if err != nil {
				log.Warn("cannot ask the broker whether a silent consumer has moved to another proxy; "+
					"its messages stay invisible", zap.Error(err))
			}
			s.mu.Lock()
			back := s.calls > 0 || !s.lastSeen.Equal(lastSeen)
			s.mu.Unlock()
			if err != nil || listed || back {
				return
			}
			log.Info("a consumer has disconnected without shutting down; its unacknowledged messages become visible")
			inParallel(len(list), func(i int) {
				if s.stopRenewal(list[i].lease) {
					s.service.returnUnfinished(c, list[i], 0)
				}
			})
		})
	}
}

// isListed reports whether any proxy has registered the caller with a broker. It does not ask for the list of
// consumer ids, which depends on who asks.
func (s *Service) isListed(c *call, broker, group string) (bool, error) {
	h := &header.GetConsumerConnectionListRequest{ConsumerGroup: group}
	own := rocketmq.WithFields(h, rocketmq.ReplicaField, rocketmq.AnyReplica) // A former master may still list it.
	reply, err := s.Cluster.Shared.Do(c.ctx, broker, upstream.Request{
		Code: code.GetConsumerConnectionList, Header: own,
	})
	if upstream.HasCode(err, code.ConsumerNotOnline) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	var members body.ConsumerConnection
	err = fastjson.Unmarshal(reply.Body, &members)
	isCaller := func(m body.Connection) bool { return m.ClientID == c.caller.ClientID }
	return slices.ContainsFunc(members.ConnectionSet, isCaller), err
}
