package registrar

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// olderNameServer knows no pages. It removes topics as earlier releases do, and skips the known
// topics of a known version as Java's does.
type olderNameServer struct {
	mu            sync.Mutex
	topics        map[string]body.TopicConfig
	version       body.DataVersion
	registrations int
	dropsUnnamed  bool // As with deleteTopicWithBrokerRegistration.
}

func (n *olderNameServer) serve(r *remoting.Request) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if code.Request(r.Code) == code.QueryDataVersion {
		var version body.DataVersion
		err := fastjson.Unmarshal(r.Body, &version)
		var known []byte
		if len(n.topics) > 0 {
			known = fastjson.Marshal(&n.version)
		}
		return r.OK(&header.QueryDataVersionResponse{Changed: err != nil || version != n.version}, known)
	}
	table := check.Must(body.DecodeRegisterBrokerBody(slices.Clone(r.Body))).TopicConfigSerializeWrapper
	if _, full := r.Ext(routeext.FullTable); full || n.dropsUnnamed {
		maps.DeleteFunc(n.topics, func(name string, _ body.TopicConfig) bool {
			return table.TopicConfigTable[name].TopicName == ""
		})
	}
	for name, c := range table.TopicConfigTable {
		if _, known := n.topics[name]; !known || table.DataVersion != n.version {
			n.topics[name] = c
		}
	}
	n.version = table.DataVersion
	n.registrations++
	return r.OK(nil, nil)
}

// look runs f while no request is served.
func (n *olderNameServer) look(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func registerWithOlderNameServer(t *testing.T, topics int) (*nameServer, *olderNameServer) {
	n := &olderNameServer{topics: map[string]body.TopicConfig{"Deleted": {}}}
	routes := []remoting.Route{
		{Code: code.RegisterBroker, Serve: n.serve}, {Code: code.QueryDataVersion, Serve: n.serve},
	}
	log := zap.NewNop()
	router := remoting.NewRouter(log, routes)
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, log))
	group := lifecycle.New(t.Context())
	group.Go("name server", server.Run)
	var list topicList
	for i := range topics {
		list = append(list, &body.TopicConfig{
			TopicName: fmt.Sprint("T", i), Perm: 6, TopicSysFlag: 1, TopicFilterType: "SINGLE_TAG",
		})
	}
	r, _ := newTestRegistrar(list...)
	r.opts.Client, r.opts.PageTopics = remoting.NewClient(nil, nil), 100
	t.Cleanup(func() { r.opts.Client.Close(); _ = group.Stop() })
	s := r.server(server.Addr().String())
	s.renew()
	return s, n
}

func TestPagesForANameServerThatKnowsNone(t *testing.T) {
	_, n := registerWithOlderNameServer(t, 301)
	n.look(func() {
		check.Equal(t, "topics", len(n.topics), 301)
		for name, c := range n.topics {
			check.Equal(t, "the flag of "+name, c.TopicSysFlag, 1)
		}
	})
}

func TestAHeartbeatNoticesTheRestartOfJavasNameServer(t *testing.T) {
	s, n := registerWithOlderNameServer(t, 2)
	s.r.opts.Config().SendHeartbeatTimeoutMillis = 60_000
	s.heartbeat()
	n.look(func() {
		check.Equal(t, "registrations", n.registrations, 1)
		clear(n.topics)
	})
	s.heartbeat()
	n.look(func() { check.Equal(t, "topics", len(n.topics), 2) })
}

func TestAnIdleBrokerDoesNotRepeatALargeTable(t *testing.T) {
	s, n := registerWithOlderNameServer(t, smallTable+1)
	repeats := func(change func()) (repeated bool) {
		n.look(func() { n.registrations = 0; change() })
		s.renew()
		n.look(func() { repeated = n.registrations > 0 })
		return repeated
	}
	check.Equal(t, "when idle", repeats(func() {}), false)
	check.Equal(t, "after the name server's restart", repeats(func() { n.version.Counter-- }), true)
	check.Equal(t, "after a change", repeats(func() {
		s.r.opts.TopicsVersion = func() body.DataVersion { return body.DataVersion{Counter: 5} }
	}), true)
	check.Equal(t, "when idle again", repeats(func() {}), false)
}

func TestEveryPageFitsAFrame(t *testing.T) {
	large := map[string]string{"x": strings.Repeat("x", paging.MaxBytes/2)}
	req := &request{topics: map[string]body.TopicConfig{"A": {Attributes: large}, "B": {Attributes: large}}}
	check.Equal(t, "pages", len(req.split(paging.MaxRows)), 2)
}
