package registrar

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestARegistrationCarriesOnlyTheChange(t *testing.T) {
	var mu sync.Mutex
	var requests []string // Each has its number of topics, and the deleted ones.
	var known string
	serve := func(r *remoting.Request) error {
		mu.Lock()
		defer mu.Unlock()
		table := check.Must(body.DecodeRegisterBrokerBody(slices.Clone(r.Body))).TopicConfigSerializeWrapper
		deleted, _ := r.Ext(routeext.DeletedTopics)
		requests = append(requests, fmt.Sprint(len(table.TopicConfigTable), strings.Fields(deleted)))
		if follows, isChange := r.Ext(routeext.FollowsVersion); isChange && follows != known {
			return r.OK(nil, nil)
		}
		known = routeext.TableVersion(table.DataVersion)
		return r.OK(rocketmq.WithFields(nil, routeext.TableCurrent, "true"), nil)
	}
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{{Code: code.RegisterBroker, Serve: serve}})
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop()))
	group := lifecycle.New(t.Context())
	group.Go("name server", server.Run)
	r, _ := newTestRegistrar(&body.TopicConfig{TopicName: "A"}, &body.TopicConfig{TopicName: "B"})
	role, version := Role{Known: true, Active: true}, body.DataVersion{}
	r.opts.Role = func() Role { return role }
	r.opts.TopicsVersion = func() body.DataVersion { return version }
	r.opts.Client = remoting.NewClient(nil, nil)
	t.Cleanup(func() { r.opts.Client.Close(); _ = group.Stop() })
	s := r.server(server.Addr().String())
	expect := func(what, want string, names ...string) {
		t.Helper()
		version.Counter++
		s.registerTopics(names)
		mu.Lock()
		defer mu.Unlock()
		check.Equal(t, what, strings.Join(requests, ", "), want)
		requests = nil
	}
	expect("before any registration", "2 []", "X")
	expect("deletions", "0 [X Y]", "X", "Y")
	expect("a change and a deletion", "1 [X]", "A", "X")
	expect("too many deletions", "2 []", strings.Repeat("X", routeext.MaxDeletedBytes+1))
	s.sentVersion.Counter--
	expect("after a missed change", "1 [], 2 []", "A")
	role.Epoch++
	expect("in another role", "2 []", "X")
	role = standbyRole
	s.registerAll()
	expect("on a follower", "2 [], 2 []", "X")
}

func TestAnOlderNameServerGetsTheWholeTableForADeletion(t *testing.T) {
	s, n := registerWithOlderNameServer(t, 3)
	s.r.opts.Role = func() Role { return Role{Known: true, Active: true} }
	s.registerAll()
	n.look(func() { n.topics["Deleted"], n.registrations = body.TopicConfig{}, 0 })
	s.registerTopics([]string{"Deleted"})
	n.look(func() { check.Equal(t, "topics and requests", [2]int{len(n.topics), n.registrations}, [2]int{3, 1}) })
}

func TestANameServerThatDropsUnnamedTopicsKeepsAllRoutes(t *testing.T) {
	const topics = 301 // They would take several pages.
	s, n := registerWithOlderNameServer(t, topics)
	n.look(func() { n.dropsUnnamed = true })
	s.r.opts.Config().EnableSingleTopicRegister = true
	s.registerTopics([]string{"T1"})
	n.look(func() { check.Equal(t, "topics after a change", len(n.topics), topics) })
	s.registerAll()
	n.look(func() { check.Equal(t, "topics after a registration of all", len(n.topics), topics) })
}
