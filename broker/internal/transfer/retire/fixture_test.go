package retire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/delay"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/projection"
)

// group is a master whose services run only when the test calls them.
type group struct {
	*brokertest.Broker
	t       *testing.T
	service *Service
	timers  *timer.Service
	pending *timer.State
	delays  *delay.Service
	sender  *sender

	full        bool // The disks have no room for timers.
	unreadable  bool // Its routes lack the permission to read.
	subscribers map[string][]string
}

// ordinary is a broker without static topics.
type ordinary struct{}

func (ordinary) HasOutbox(topic string, _ int32) bool { return topic == "t" }

func (ordinary) Place(_ string, queueID int32, _ string) (int32, bool) { return queueID, true }

// network is the name server and the links between the groups a, b and c, whose addresses are their names.
type network struct {
	groups  map[string]*group
	a, b, c *group
	// fault decides what becomes of a shipment. It calls take to deliver it, or a part of it.
	fault func(heir string, data []byte, take func([]byte) error) error
}

func newNetwork(t *testing.T) *network {
	n := &network{groups: map[string]*group{}}
	n.a, n.b, n.c = n.add(t, "a"), n.add(t, "b"), n.add(t, "c")
	return n
}

func (n *network) add(t *testing.T, name string) *group {
	state, progress := NewState(), new(delay.Progress)
	g := &group{t: t, pending: timer.NewState(brokertest.SegmentSize)}
	g.Broker = brokertest.New(t, nil, g.pending, projection.InMemory("delay", progress),
		projection.InMemory("retirement", state))
	g.Configure(func(c *conf.Broker) { c.BrokerName, c.NamesrvAddr = name, "names" })
	delivered := func(topic string, _ int) { t.Errorf("a message of %s counts as delivered", topic) }
	g.timers = timer.New(timer.Deps{
		Store: g.Store, Queues: g.Store.Queues, CommitLog: g.Store.Log, Pins: g.Store.Pins,
		Refusals: new(limits.Refusals), State: g.pending, Journal: g.Journal, Replication: g,
		Clock: g.Jumping, Log: g.Log, Config: g.Config, Topic: g.Meta.Topic, Delivered: delivered,
	})
	g.delays = delay.New(delay.Deps{
		Kept:  g.Waiting,
		Store: g.Store, Tables: g.Store.State, Queues: g.Store.Queues, CommitLog: g.Store.Log,
		Journal: g.Journal, Clock: g.Jumping, Log: g.Log, Config: g.Config,
		Progress: progress, Topic: g.Meta.Topic, Delivered: delivered,
	})
	kinds := &kind.Table{
		{Owes: g.timers.Owes, HandOver: g.timers.HandOver}, {Owes: g.delays.Owes, HandOver: g.delays.HandOver},
		{Owes: state.Owes},
	}
	g.service = New(Deps{
		Store: g.Store, Tables: g.Store.State, Queues: g.Store.Queues, CommitLog: g.Store.Log,
		Config: g.Config, Clock: g.Clock, Log: g.Log, FS: g.FS, Journal: g.Journal, Meta: g.Meta,
		Replication: g, State: state, Transport: n, Static: ordinary{},
		AdmitsTimers: func() bool { return !g.full }, StageChanged: func() {},
		Handled: func(string) []adminext.DeadLetterRange { return nil },
		Kinds:   kinds, Progress: g.Offsets.Progress(kinds),
		Subscribers: func() map[string][]string { return g.subscribers },
	})
	g.Start()
	g.beginTerm()
	g.PutTopic("t", 4)
	n.groups[name] = g
	return g
}

// beginTerm makes the services forget all that is not in the log or in a checkpoint.
func (g *group) beginTerm() {
	state := g.service.State
	check.NoError(g.t, state.Decode(state.Encode(nil)))
	g.timers.BeginTerm(g.Term)
	g.delays.BeginTerm(g.Term)
	g.service.BeginTerm(g.Term)
	g.sender = &sender{Service: g.service, term: g.Term, shipper: shipment.NewShipper(g.Clock)}
}

func (g *group) failOver() {
	g.Demote()
	g.Start()
	g.beginTerm()
}

// Call implements cluster.Transport.
func (n *network) Call(_ context.Context, addr string, rc code.Request, h header.Appender, data []byte) (
	*remoting.Reply, error,
) {
	reply := new(remoting.Reply)
	switch rc {
	case code.GetBrokerClusterInfo:
		info := body.ClusterInfo{BrokerAddrTable: map[string]body.BrokerData{}}
		for name := range n.groups {
			info.BrokerAddrTable[name] = body.BrokerData{BrokerName: name, BrokerAddrs: map[int64]string{0: name}}
		}
		reply.Body = fastjson.Marshal(&info)
	case code.GetRouteInfoByTopic:
		var route body.TopicRouteData
		for name, g := range n.groups {
			if g.Meta.Topic(h.(*header.GetRouteInfoRequest).Topic) != nil {
				q := body.QueueData{BrokerName: name, ReadQueueNums: 4, Perm: rocketmq.PermRead}
				if g.unreadable {
					q.Perm = rocketmq.PermWrite
				}
				route.QueueDatas = append(route.QueueDatas, q)
			}
		}
		reply.Body = fastjson.Marshal(&route)
	default:
		take := func(data []byte) error {
			below, err := n.groups[addr].service.Take(data)
			reply.Body = strconv.AppendInt(nil, below, 10)
			return err
		}
		if n.fault != nil {
			return reply, n.fault(addr, data, take)
		}
		return reply, take(data)
	}
	return reply, nil
}

var errLink = errors.New("the link is down")

// cutLoaded lets only the questions without messages pass.
func cutLoaded(_ string, data []byte, take func([]byte) error) error {
	if len(data) > shipment.StreamSize {
		return errLink
	}
	return take(data)
}

// Take is Receive as a sender of an earlier release sees it.
func (s *Service) Take(data []byte) (below int64, _ error) {
	r, err := s.Receive(data, "")
	return r.Below, err
}

func (g *group) set(stage adminext.Stage, heirs ...string) {
	g.t.Helper()
	check.NoError(g.t, g.service.Set(adminext.Retirement{Stage: stage, Heirs: heirs}))
}

// rounds runs the sender until it is idle, and returns its last error.
func (g *group) rounds() (err error) {
	for range 2 {
		for busy := true; busy; {
			g.sender.shipper = shipment.NewShipper(g.Clock)
			busy, err = g.sender.round(g.t.Context())
		}
	}
	return err
}

func (g *group) draft(topic, text, real string, queueID int32) *message.Draft {
	props := rocketmq.AppendDestination(brokertest.Properties(message.PropUniqueKey, text), real, queueID)
	return &message.Draft{
		Topic: topic, Body: []byte(text), Properties: props, BornHost: brokertest.Host, StoreHost: brokertest.Host,
	}
}

func (g *group) putTimer(topic string, queueID int32, text string, after time.Duration) {
	request := timer.Request{DelayMs: strconv.AppendInt(nil, after.Milliseconds(), 10)}
	d := g.draft(rocketmq.TimerTopic, text, topic, queueID)
	d.Properties = check.Must(g.timers.Schedule(topic, request, true)).Mark(d, d.Properties)
	g.PutDraft(d)
}

// putDelayed stores a message that is due in ten minutes.
func (g *group) putDelayed(topic string, queueID int32, text string) {
	d := g.draft(rocketmq.ScheduleTopic, text, topic, queueID)
	d.QueueID, d.Properties = 13, message.AppendProp(d.Properties, message.PropDelay, "14")
	g.PutDraft(d)
}

func (g *group) putDeadLetter(consumers, text string) int64 {
	if g.Meta.Topic(message.DLQPrefix+consumers) == nil {
		g.PutTopic(message.DLQPrefix+consumers, 1)
	}
	return g.Put(message.DLQPrefix+consumers, 0, text, message.PropUniqueKey, text)
}

// holds returns the sorted texts of the group's pending timers, and of the dead letters of "g".
func (g *group) holds() (texts []string) {
	for _, v := range append(g.Messages(rocketmq.TimerTopic, 0), g.Messages(message.DLQPrefix+"g", 0)...) {
		texts = append(texts, string(v.Body()))
	}
	slices.Sort(texts)
	return texts
}

// owes describes the debts that the retirement waits for.
func (g *group) owes() string {
	var lines []string
	for _, d := range check.Must(g.service.Report()).Owed() {
		lines = append(lines, strings.Join(strings.Fields(fmt.Sprint(d.Kind, " ", d.Topic, " ", d.Group, " ", d.Heir,
			" ",
			d.Count)), " "))
	}
	return strings.Join(lines, "; ")
}

func failsWith(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}
