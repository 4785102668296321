package registrar

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

type topicList []*body.TopicConfig

func (l topicList) Topics() []*body.TopicConfig { return l }

func (l topicList) Topic(name string) (*body.TopicConfig, bool) {
	if i := slices.IndexFunc(l, func(t *body.TopicConfig) bool { return t.TopicName == name }); i >= 0 {
		return l[i], true
	}
	return nil, false
}

var standbyRole = Role{Known: true, ID: 2, ReplicaID: 2, Epoch: 1, StandbyID: 2}

func newTestRegistrar(topics ...*body.TopicConfig) (*Registrar, *conf.Broker) {
	c := conf.Default[conf.Broker]()
	c.BrokerName, c.BrokerIP1, c.StandbyRoute = "a", "127.0.0.1", true
	return New(Options{
		Config: func() *conf.Broker { return c }, Topics: topicList(topics),
		TopicsVersion: func() body.DataVersion { return body.DataVersion{} },
		IsSystemTopic: func(name string) bool { return name == "system" || name == "TBW102" },
		Role:          func() Role { return standbyRole }, HAAddr: func() string { return "" },
		Clock: clock.Real{}, Log: zap.NewNop(),
	}), c
}

func TestStandbyID(t *testing.T) {
	for _, tc := range []struct {
		master, want int64
		set          []int64
	}{
		{1, 2, []int64{1, 2, 3}}, {2, 1, []int64{1, 2, 3}}, {3, 2, []int64{3, 2}},
		{1, 4, []int64{9, 1, 4}}, {2, 2, []int64{2}}, {0, 0, []int64{1, 2}},
	} {
		if got := StandbyID(tc.master, tc.set); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}

func TestTopicsOfTheStandbyName(t *testing.T) {
	topic := func(name string, perm, queues int32) *body.TopicConfig {
		return &body.TopicConfig{TopicName: name, Perm: perm, ReadQueueNums: 8, WriteQueueNums: queues}
	}
	ordered, fifo := topic("ordered", 6, 8), topic("fifo", 6, 8)
	ordered.Order, fifo.Attributes = true, map[string]string{"message.type": "FIFO"}
	r, _ := newTestRegistrar(ordered, fifo, topic("plain", 6, 8), topic("readonly", 4, 8), topic("none", 6, 0),
		topic("system", 6, 8), topic("TBW102", 7, 8), topic("%RETRY%g", 6, 1), topic("%DLQ%g", 6, 1))
	got := map[string][3]int32{}
	for name, c := range standbyRequest(r.newRequest(standbyRole, r.opts.Topics.Topics)).topics {
		got[name] = [3]int32{c.Perm, c.ReadQueueNums, c.WriteQueueNums}
	}
	want := map[string][3]int32{
		"plain": {2, 0, 1}, "TBW102": {2, 1, 1},
		"ordered": {}, "readonly": {}, "none": {}, "SELF_TEST_TOPIC": {}, "OFFSET_MOVED_EVENT": {},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestEachPermissionHasItsOwnVersion(t *testing.T) {
	r, c := newTestRegistrar()
	versions := map[body.DataVersion]bool{}
	for c.BrokerPermission = range int32(8) {
		req := r.newRequest(standbyRole, r.opts.Topics.Topics)
		versions[req.version], versions[standbyRequest(req).version] = true, true
	}
	if len(versions) != 16 {
		t.Errorf("%d versions", len(versions))
	}
}

func TestStandbyRegistersItselfWhereTheNameIsNotDerived(t *testing.T) {
	var registered atomic.Bool
	serve := func(r *remoting.Request) error {
		if name, _ := r.Ext("brokerName"); strings.HasSuffix(name, ".standby") {
			registered.Store(code.Request(r.Code) == code.RegisterBroker)
		}
		return r.OK(nil, nil)
	}
	routes := []remoting.Route{{Code: code.RegisterBroker, Serve: serve}, {Code: code.UnregisterBroker, Serve: serve}}
	log := zap.NewNop()
	server, err := remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, remoting.NewRouter(log, routes), log)
	if err != nil {
		t.Fatal(err)
	}
	group := lifecycle.New(t.Context())
	group.Go("name server", server.Run)
	defer func() { _ = group.Stop() }()
	r, _ := newTestRegistrar()
	role, clk := standbyRole, clock.NewManual(time.Unix(1, 0))
	r.opts.Role, r.opts.Clock, r.opts.Client = func() Role { return role }, clk, remoting.NewClient(nil, nil)
	defer r.opts.Client.Close()
	s := r.server(server.Addr().String())
	s.registerAll()
	for i, step := range []struct {
		standbyID int64
		want      bool
	}{{3, false}, {2, true}, {0, true}, {0, true}, {3, true}, {3, false}} {
		role.StandbyID = step.standbyID
		if s.syncStandby(); registered.Load() != step.want {
			t.Errorf("step %d: registered is %t", i, !step.want)
		}
		clk.Advance(standbyLinger)
	}
}

func TestNothingStartsAfterStop(t *testing.T) {
	for range 100 {
		r, _ := newTestRegistrar()
		var changes sync.WaitGroup
		for range 3 {
			changes.Go(func() {
				for r.ctx.Err() == nil {
					r.RegisterAll()
				}
			})
		}
		r.stop()
		if r.start(func() {}) {
			t.Error("a task has started")
		}
		changes.Wait()
	}
}
