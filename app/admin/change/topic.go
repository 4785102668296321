package change

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// routeTimeout bounds the wait for the name servers to learn of a new or a deleted topic.
const routeTimeout, routePollInterval = 5 * time.Second, 50 * time.Millisecond

// TopicRequests collects requests that create or replace topics, as those of Apache's tool do.
// Their attributes are changes, as for Client.PutTopic.
type TopicRequests struct {
	*planner.Cluster
	// Wanted has the topics as the requests leave them.
	Wanted planner.Change
	// Requests has the requests, by the name of a broker group.
	Requests map[string][]body.TopicConfig
	// AsList sends the requests for a broker as one, as updateTopicList does.
	AsList bool
	// Sent, unless it is nil, is called for each master that has taken mqadmin's requests, or has none.
	Sent func(g *planner.Group, requests []body.TopicConfig)

	policy *Policy
	// spreads means that the requests go to several broker groups, and also to those that lack the topic.
	spreads  bool
	failures map[string]error // Why a broker group gets no request, by its name.
}

// ReadTopics begins a change of one topic, or of any if the name is empty.
func (e *Editor) ReadTopics(ctx context.Context, name string) *TopicRequests {
	w := &TopicRequests{Requests: map[string][]body.TopicConfig{}, policy: e.Policy, failures: map[string]error{}}
	var brokers, missing []adminclient.Broker
	if e.Roster != nil {
		brokers = adminclient.OnePerName(e.Roster.Brokers)
		missing = e.Roster.Missing
	} else {
		brokers = []adminclient.Broker{*e.Only}
	}
	if name == "" {
		w.Cluster = planner.ReadTopics(ctx, e.Client, brokers, missing)
	} else {
		w.Cluster = planner.ReadTopic(ctx, e.Client, brokers, missing, name)
	}
	reachesSeveral := e.Only == nil && len(e.Roster.Groups()) > 1
	hasPlaceholders := !e.Policy.likeApache && !w.HasTopic(name)
	w.spreads = reachesSeveral && !hasPlaceholders
	return w
}

// Add adds a request for one broker group. It returns "compacted" or "static" instead if the topic
// is of that kind and must stay off the group.
func (w *TopicRequests) Add(g *planner.Group, request body.TopicConfig) (staysOff string) {
	if g.Masterless() != nil {
		return ""
	}
	if w.spreads {
		staysOff, err := w.Spread(g, &request)
		w.Fail(g, err)
		if err != nil || staysOff != "" {
			return staysOff
		}
	}
	w.Requests[g.Name] = append(w.Requests[g.Name], request)
	if !w.policy.likeApache || !strings.HasPrefix(request.TopicName, rocketmq.LMQPrefix) {
		w.Wanted.PutTopic(g, request)
	}
	return ""
}

// Fail makes the change fail on one broker group, unless err is nil.
func (w *TopicRequests) Fail(g *planner.Group, err error) {
	w.failures[g.Name] = cmp.Or(w.failures[g.Name], err)
}

// BrokerRefusesValues reports whether one of Castor's brokers would refuse a plan because it holds
// keys of a compacted topic itself.
func (w *TopicRequests) BrokerRefusesValues(plan *planner.Plan) bool {
	for _, f := range plan.Refusals {
		for name, u := range plan.Updates {
			if g := w.Group(name); f.Rule == planner.MovesValues && g.Castor && u.Want[f.Key] != nil {
				if holds, _ := w.HasMessages(g, f.Key.Name, 0); holds {
					return true
				}
			}
		}
	}
	return false
}

// PutTopics sends the requests. plan is that of w.Wanted, after Policy.Review.
func (e *Editor) PutTopics(ctx context.Context, w *TopicRequests, plan *planner.Plan) error {
	// Each broker guards only its own keys, so this change would reach some broker groups and not others.
	if w.spreads && plan.Refuses(planner.MovesValues) {
		return plan.Err()
	}
	put := func(addr string, topics []body.TopicConfig) error {
		if w.AsList {
			return e.Client.PutTopicList(ctx, addr, topics)
		}
		return adminclient.ForEach(topics, func(t body.TopicConfig) error { return e.Client.PutTopic(ctx, addr, &t) })
	}
	if err := e.writePlaceholders(plan, put); err != nil {
		return err
	}
	return e.Each(adminclient.PerGroup, func(b adminclient.Broker) error {
		g := w.Group(cmp.Or(b.Name, b.Addr))
		if err := w.failures[g.Name]; err != nil {
			return err
		}
		if !e.Policy.likeApache {
			return e.writeUpdate(ctx, b, plan.Updates[g.Name])
		}
		requests := w.Requests[g.Name]
		err := put(b.Addr, requests)
		if err == nil && w.Sent != nil {
			w.Sent(g, requests)
		}
		return err
	})
}

// DeleteTopic deletes a topic from the whole roster and from the name servers.
func (e *Editor) DeleteTopic(ctx context.Context, name string) error {
	err := e.Client.DeleteTopicOn(ctx, e.Roster, name)
	if _, brokersAreDone := errors.AsType[*adminclient.RouteError](err); !brokersAreDone || e.Policy.likeApache {
		return err
	}
	// The name servers learn of the deletion from the brokers too.
	isGone := func(routed []string) bool {
		return !slices.ContainsFunc(e.Roster.Groups(), func(b adminclient.Broker) bool {
			return slices.Contains(routed, b.Name)
		})
	}
	if !e.AwaitRoute(ctx, name, isGone) {
		err = fmt.Errorf("the brokers have deleted the topic, but the name servers still list it: %w", err)
		return adminclient.MadeInPart(err)
	}
	return nil
}

// AwaitRoute reports whether the broker groups in a topic's route soon fulfil a condition.
func (e *Editor) AwaitRoute(ctx context.Context, topic string, holds func(routed []string) bool) bool {
	limited, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	for {
		queues, err := e.Client.ReadQueues(limited, topic)
		var routed []string
		for _, q := range queues {
			routed = append(routed, q.BrokerName)
		}
		isKnown := err == nil || adminclient.Code(err) == code.TopicNotExist
		if isKnown && holds(routed) {
			return true
		}
		if !clock.Pause(limited, routePollInterval) {
			return false
		}
	}
}

// TopicExists reports whether a name server or a master has a topic in the roster's cluster. For a
// user who may not read the topic, the name server's word counts.
func (e *Editor) TopicExists(ctx context.Context, name string) (bool, error) {
	routed, _ := e.Client.TopicBrokers(ctx, name) // Without a route, the masters are asked.
	for _, b := range e.Roster.Masters() {
		if adminclient.IndexOf(routed, b.Name) >= 0 {
			return true, nil
		}
		_, err := e.Client.TopicConfig(ctx, b.Addr, name)
		if adminclient.Code(err) != code.TopicNotExist && !isDenied(err) {
			return err == nil, err
		}
	}
	return false, nil
}

func isDenied(err error) bool { return adminclient.Code(err) == code.NoPermission }
