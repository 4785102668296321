package static

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// HopField marks a request that a broker has passed to another group. The receiver never passes it
// on to a newer owner, so it cannot circle.
const HopField = "castorStaticHop"

// The values of HopField.
const (
	hopOwner = "owner" // The receiver is taken for the owner of the queue.
	hopLocal = "local" // The receiver locks or unlocks in its own table, whoever owns the queue.
	// The receiver has had the queue before its owner, and only looks for an earlier attempt at a send.
	hopFormer = "former"
	hopAsked  = "asked" // The receiver is the owner, and has asked the former one already.
)

const (
	// A route is used for routeTTL, or for minRouteAge once it has led to a failure.
	routeTTL     = 30 * time.Second
	minRouteAge  = 50 * time.Millisecond
	routeTimeout = time.Second
	// The pause between attempts doubles from minPause to maxPause.
	minPause = 2 * time.Millisecond
	maxPause = 50 * time.Millisecond
)

// errNoRoute means that the name servers do not list a group for the topic.
var errNoRoute = errors.New("the static topic's route does not list the queue's broker group")

// route caches the route of one topic.
type route struct {
	mu     longlock.Mutex // Held during a lookup, so that concurrent callers share it.
	data   *body.TopicRouteData
	loaded time.Time
}

// route returns a topic's route, or the last known one if no name server answers.
func (s *Service) route(ctx context.Context, topic string, maxAge time.Duration) (*body.TopicRouteData, error) {
	entry, _ := s.routes.LoadOrStore(topic, new(route))
	r := entry.(*route)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.data != nil && time.Since(r.loaded) < maxAge {
		return r.data, nil
	}
	// Each name server is asked, because one that has just started knows no topic.
	data, err := cluster.First(s.deps.NameServers(), func(addr string) (*body.TopicRouteData, error) {
		return cluster.Via(s.deps.Client, routeTimeout, addr).Route(ctx, topic)
	})
	if err != nil && r.data == nil {
		return nil, fmt.Errorf("look up the route of the static topic: %v", err)
	}
	r.data = cmp.Or(data, r.data)
	r.loaded = time.Now()
	return r.data, nil
}

// address returns a group's master. With anyReplica, a replica stands in for a missing one.
func (s *Service) address(
	ctx context.Context, topic, group string, maxAge time.Duration, anyReplica bool,
) (string, error) {
	if group == s.self {
		return s.deps.Addr(), nil
	}
	data, err := s.route(ctx, topic, maxAge)
	if err != nil {
		return "", err
	}
	for _, b := range data.BrokerDatas {
		if b.BrokerName != group || len(b.BrokerAddrs) == 0 {
			continue
		}
		if id := slices.Min(slices.Collect(maps.Keys(b.BrokerAddrs))); id == 0 || anyReplica {
			return b.BrokerAddrs[id], nil
		}
		return "", errors.New("the broker group has no master to serve its part of the static topic")
	}
	return "", errNoRoute
}

// attempt counts the tries of one request.
type attempt int

func (a attempt) routeAge() time.Duration {
	if a == 0 {
		return routeTTL
	}
	return minRouteAge
}

// pause waits before the next try, and reports whether there is time for it.
func (a attempt) pause(ctx context.Context) bool {
	return clock.Sleep(ctx, clock.Real{}, min(minPause<<min(a, 8), maxPause))
}

// repeats is pause after a try that has failed. A request that is too large would fail again.
func (a attempt) repeats(ctx context.Context, failure error) bool {
	return !errors.Is(failure, remoting.ErrTooLarge) && a.pause(ctx)
}

// try sends a request to a group once. It fails if the group has no master that serves it.
func (s *Service) try(
	ctx context.Context, a attempt, topic, group string, req cluster.Request,
) (*remoting.Reply, error) {
	// A slave may be behind, so it must not be asked where a queue ends.
	reads := req.Code == code.PullMessage || req.Code == code.LitePullMessage
	addr, err := s.address(ctx, topic, group, a.routeAge(), reads)
	if err != nil {
		return nil, err
	}
	reply, err := s.deps.Client.Call(ctx, addr, req.Code, req.Header, req.Body)
	if err == nil && code.Response(reply.Code) == code.ServiceNotAvailable {
		return nil, reply.Err()
	}
	return reply, err
}

// call repeats try until ctx ends. The reply may have any code.
func (s *Service) call(ctx context.Context, topic, group string, req cluster.Request) (*remoting.Reply, error) {
	for a := attempt(0); ; a++ {
		reply, err := s.try(ctx, a, topic, group, req)
		if err == nil {
			return reply, nil
		}
		if !a.repeats(ctx, err) {
			return nil, &unservedError{topic, group, err}
		}
	}
}

// ask is call for a request that must succeed. It waits for at most taskTimeout.
func (s *Service) ask(ctx context.Context, topic, group string, req cluster.Request) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	reply, err := s.call(ctx, topic, group, req)
	if err != nil {
		return nil, err
	}
	return reply, reply.Err()
}

// unservedError means that a request found no master of another group.
type unservedError struct {
	topic, group string
	cause        error
}

func (e *unservedError) Error() string {
	return fmt.Sprintf("the static topic %s needs the broker group %s, which does not answer: %v",
		e.topic, e.group, e.cause)
}

// Unwrap returns the error that clients see. SERVICE_NOT_AVAILABLE would tell a proxy or a replica
// that this broker is not the master.
func (e *unservedError) Unwrap() error {
	if errors.Is(e.cause, remoting.ErrTooLarge) {
		return e.cause
	}
	return code.New(code.SystemError, "%s", e.Error())
}

func hasCode(err error, rc code.Response) bool {
	refusal, ok := errors.AsType[*code.Error](err)
	return ok && refusal.Code == rc
}

// errNotOwner has Java's code and text.
func (s *Service) errNotOwner(topic string, id int32) error {
	return code.New(code.NotLeaderForQueue, "%s-%d does not exit in request process of current broker %s",
		topic, id, s.self)
}

// tryOwner sends a logical request once to the group that probably owns the queue. The mapping of
// this group and the route take turns, because either can be behind.
func (s *Service) tryOwner(ctx context.Context, a attempt, v *view, id int32, req cluster.Request) (*Answer, error) {
	var owner string
	if known, ok := v.owners.Load(id); ok && a == 0 {
		owner = known.(string)
	} else if items := v.HostedQueues[id]; len(items) > 0 && a%2 == 0 {
		owner = last(items).BrokerName
	} else if data, err := s.route(ctx, v.Topic, a.routeAge()); err != nil {
		return nil, err
	} else if owner = cluster.StaticOwner(data, id); owner == "" {
		return nil, s.errNotOwner(v.Topic, id)
	}
	req.Header = rocketmq.WithFields(req.Header, HopField, hopOwner)
	reply, err := s.try(ctx, a, v.Topic, owner, req)
	if err != nil {
		return nil, &unservedError{v.Topic, owner, err}
	}
	if rc := code.Response(reply.Code); rc == code.NotLeaderForQueue || rc == code.TopicNotExist {
		return nil, s.errNotOwner(v.Topic, id)
	}
	v.owners.Store(id, owner)
	s.forwarded.Add(1)
	return answerOf(reply), nil
}

// forward serves a logical request for a queue that this group does not own.
func (s *Service) forward(ctx context.Context, o *Origin, v *view, id int32, req cluster.Request) (*Answer, error) {
	if o.Hop != "" || id < 0 || id >= v.TotalQueues {
		return nil, s.errNotOwner(v.Topic, id)
	}
	for a := attempt(0); ; a++ {
		answer, err := s.tryOwner(ctx, a, v, id, req)
		if err == nil || !a.repeats(ctx, err) {
			return answer, err
		}
	}
}

// fields is a copy of the header of a reply.
type fields map[string]string

// AppendFields implements header.Appender.
func (f fields) AppendFields(w *header.Writer) {
	for key, value := range f {
		w.String(key, value)
	}
}

func answerOf(reply *remoting.Reply) *Answer {
	h := fields{}
	reply.EachExt(func(key, value []byte) bool {
		h[string(key)] = string(value)
		return true
	})
	return &Answer{Code: code.Response(reply.Code), Remark: string(reply.Remark), Header: h, Body: reply.Body}
}

// physicalMark makes a request name a physical queue.
var physicalMark = header.TopicRequest{Lo: header.Some(false)}

// low returns the first physical offset of an item that has not expired.
func (s *Service) low(ctx context.Context, v *view, item Item) (int64, error) {
	h, err := cluster.Header[header.GetMinOffsetResponse](s.ask(ctx, v.Topic, item.BrokerName, cluster.Request{
		Code:   code.GetMinOffset,
		Header: &header.GetMinOffsetRequest{Topic: v.Topic, QueueID: item.QueueID, TopicRequest: physicalMark},
	}))
	return clamp(item, h.Offset), err
}

// high returns the physical offset after the last message of an item, as its master knows it.
func (s *Service) high(ctx context.Context, v *view, item Item) (int64, error) {
	h, err := cluster.Header[header.GetMaxOffsetResponse](s.ask(ctx, v.Topic, item.BrokerName, cluster.Request{
		Code:   code.GetMaxOffset,
		Header: &header.GetMaxOffsetRequest{Topic: v.Topic, QueueID: item.QueueID, TopicRequest: physicalMark},
	}))
	return clamp(item, h.Offset), err
}

// end is high for an item whose successor is decided.
func (s *Service) end(ctx context.Context, v *view, item Item) (int64, error) {
	if known, ok := v.ends.Load(item); ok {
		return known.(int64), nil
	}
	end, err := s.high(ctx, v, item)
	if err == nil {
		v.ends.Store(item, end)
	}
	return end, err
}

// isEmpty reports whether an item whose successor is decided holds no message.
func (s *Service) isEmpty(ctx context.Context, v *view, item Item) (bool, error) {
	end, err := s.end(ctx, v, item)
	if err != nil {
		return false, err
	}
	low, err := s.low(ctx, v, item)
	return low >= end, err
}

// committed returns a consumer group's physical offset in an item. marks are further fields of the request.
func (s *Service) committed(
	ctx context.Context, v *view, group string, item Item, marks ...string,
) (int64, bool, error) {
	h, err := cluster.Header[header.QueryConsumerOffsetResponse](s.ask(ctx, v.Topic, item.BrokerName, cluster.Request{
		Code: code.QueryConsumerOffset,
		Header: rocketmq.WithFields(&header.QueryConsumerOffsetRequest{
			ConsumerGroup: group, Topic: v.Topic, QueueID: item.QueueID,
			SetZeroIfNotFound: header.Some(false), TopicRequest: physicalMark,
		}, marks...),
	}))
	if hasCode(err, code.QueryNotFound) {
		return 0, false, nil
	}
	return h.Offset, err == nil, err
}

// commitAt sets a consumer group's physical offset in an item. marks are further fields of the request.
func (s *Service) commitAt(
	ctx context.Context, v *view, group string, item Item, offset int64, marks ...string,
) (*remoting.Reply, error) {
	return s.ask(ctx, v.Topic, item.BrokerName, cluster.Request{
		Code: code.UpdateConsumerOffset,
		Header: rocketmq.WithFields(&header.UpdateConsumerOffsetRequest{
			ConsumerGroup: group, Topic: v.Topic, QueueID: header.Some(item.QueueID),
			CommitOffset: header.Some(offset), TopicRequest: physicalMark,
		}, marks...),
	})
}
