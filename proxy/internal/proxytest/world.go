// Package proxytest gives the tests of the proxy's packages a cluster of scripted servers. They run
// in virtual time on a network in memory without delay, so tests can assert exact durations. A test
// fails if it leaves a goroutine behind.
package proxytest

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/guard"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// The hosts of a world, and the addresses of its servers.
const (
	ProxyHost      = "127.0.0.2"
	ClientHost     = "127.0.0.3"
	serverHost     = "127.0.0.4"
	ControllerAddr = serverHost + ":3"
)

// Keys are configuration keys of a proxy.
type Keys = map[string]string

// Guarded returns the keys that switch access control on, and more.
func Guarded(more Keys) Keys {
	keys := Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"pw"}`,
	}
	maps.Copy(keys, more)
	return keys
}

// World is the lower half of a proxy, and its cluster. At the start, the brokers a and b are known.
// The topic t has two queues on a, and the topic wide has two on each broker. The brokers list the
// users of DefaultUsers.
type World struct {
	*testing.T
	Config  *conf.Proxy
	Logger  *zap.Logger
	TLS     *remoting.TLS
	Guard   *guard.Guard
	Cluster *upstream.Cluster
	// StopCluster ends Cluster.Run, and waits for it.
	StopCluster func()

	Names, SecondNames, Controller, A, B *Server
	Proxy, Client                        *simnet.Endpoint

	logs    *observer.ObservedLogs
	host    *simnet.Endpoint // That of the servers.
	servers *remoting.TLS

	mu      sync.Mutex
	brokers map[string]body.BrokerData
	queues  map[string][]body.QueueData           // By topic.
	types   map[string]string                     // By topic.
	static  map[string]body.TopicQueueMappingInfo // Of the topic wide, by broker.
}

// Run runs a test in a new world.
func Run(t *testing.T, keys Keys, test func(*World)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		w := &World{
			T: t, Config: Config(keys), Logger: zap.New(core), logs: logs,
			brokers: map[string]body.BrokerData{}, queues: map[string][]body.QueueData{}, types: map[string]string{},
		}
		network := simnet.New(1, 0, 0)
		host := func(ip string) *simnet.Endpoint { return network.Endpoint(netip.MustParseAddr(ip)) }
		w.Proxy = host(ProxyHost)
		w.Client = host(ClientHost)
		w.host = host(serverHost)
		w.TLS = TLSOn(w.Proxy, w.Config.TLS)
		w.servers = TLSOn(w.host, conf.TLS{})
		w.startServers()
		w.Guard = check.Must(guard.New(w.Config, w.Logger))
		w.Cluster = upstream.New(upstream.Config{
			NameServers: []string{w.Names.Addr, w.SecondNames.Addr}, ClusterName: w.Config.RocketMQClusterName,
			Controllers: check.Must(conf.Addrs(w.Config.ControllerAddr)),
			Access:      w.Guard.Access(), MaxFrame: w.Config.MaxFrame(), TLS: w.TLS, Log: w.Logger,
		})
		w.StopCluster = w.Start(w.Cluster.Run)
		w.Start(func(ctx context.Context) error { return w.Guard.Run(ctx, w.Cluster) })
		test(w)
	})
}

// Config returns a proxy's defaults with the given keys.
func Config(keys Keys) *conf.Proxy {
	cfg, _, err := conf.Load[conf.Proxy]("", keys, nil)
	return check.Must(cfg, err)
}

// TLSOn returns the source of clients and servers on a host.
func TLSOn(host *simnet.Endpoint, keys conf.TLS) *remoting.TLS {
	certs := check.Must(remoting.NewTLS(keys, vfs.OS{}, clock.Real{}, zap.NewNop()))
	certs.UseNetwork(host)
	return certs
}

// Start runs a service until stop is called or the test ends. It returns when the service is idle.
func (w *World) Start(run func(context.Context) error) (stop func()) {
	g := lifecycle.New(context.Background())
	var err error
	g.Go("test", func(ctx context.Context) error {
		err = run(ctx)
		return nil
	})
	stop = func() {
		_ = g.Stop()
		check.NoError(w, err)
	}
	w.Cleanup(stop)
	synctest.Wait()
	return stop
}

func (w *World) startServers() {
	for i, s := range []**Server{&w.Names, &w.SecondNames, &w.Controller, &w.A, &w.B} {
		*s = &Server{Script: NewScript(w), Addr: fmt.Sprint(serverHost, ":", i+1), world: w}
		(*s).Start()
	}
	for _, s := range []*Server{w.Names, w.SecondNames} {
		s.On(code.GetBrokerClusterInfo, w.locked(func(r *Request) {
			Answer(nil, JSON(&body.ClusterInfo{BrokerAddrTable: w.brokers}))(r)
		}))
		s.On(code.GetRouteInfoByTopic, w.locked(w.serveRoute))
	}
	for _, s := range []*Server{w.A, w.B} {
		s.On(code.GetTopicConfig, w.locked(func(r *Request) {
			Answer(nil, fmt.Sprintf(`{"attributes":{"message.type":%q}}`, w.types[r.Fields["topic"]]))(r)
		}))
		s.On(code.GetSubscriptionGroupConfig, Answer(nil, `{"retryMaxTimes":2}`))
		s.SetUsers(DefaultUsers...)
	}
	w.SetBroker("a", w.A.Addr)
	w.SetBroker("b", w.B.Addr)
	w.SetTopic("t", "MIXED", Queues("a", 2, 2))
	w.SetTopic("wide", "MIXED", Queues("b", 2, 2), Queues("a", 2, 2))
}

func (w *World) locked(h Handler) Handler {
	return func(r *Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		h(r)
	}
}

func (w *World) serveRoute(r *Request) {
	queues, exists := w.queues[r.Fields["topic"]]
	if !exists {
		Refuse(code.TopicNotExist)(r)
		return
	}
	route := body.TopicRouteData{QueueDatas: queues}
	if r.Fields["topic"] == "wide" {
		route.TopicQueueMappingByBroker = w.static
	}
	for _, q := range queues {
		route.BrokerDatas = append(route.BrokerDatas, w.brokers[q.BrokerName])
	}
	Answer(nil, string(body.EncodeRoute(&route, false)))(r)
}

// SetBroker lists the addresses of a group by broker id. An empty address leaves that id out. A
// name that starts with x belongs to the cluster X.
func (w *World) SetBroker(name string, addrs ...string) {
	data := body.BrokerData{BrokerName: name, Cluster: "DefaultCluster", BrokerAddrs: map[int64]string{}}
	if strings.HasPrefix(name, "x") {
		data.Cluster = "X"
	}
	for id, addr := range addrs {
		if addr != "" {
			data.BrokerAddrs[int64(id)] = addr
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.brokers[name] = data
}

// SetTopic sets the message type and the route of a topic.
func (w *World) SetTopic(name, messageType string, queues ...body.QueueData) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.types[name] = messageType
	w.queues[name] = queues
}

// SetOwners makes the topic wide static, with one logical queue for each owner.
func (w *World) SetOwners(owners ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.static = map[string]body.TopicQueueMappingInfo{}
	for id, name := range owners {
		if w.static[name].CurrIDMap == nil {
			w.static[name] = body.TopicQueueMappingInfo{TotalQueues: int32(len(owners)), CurrIDMap: map[int32]int32{}}
		}
		w.static[name].CurrIDMap[int32(id)] = 0
	}
}

// Queues describes the queues of a topic on a broker that permits reads and writes.
func Queues(broker string, read, write int32) body.QueueData {
	return body.QueueData{BrokerName: broker, ReadQueueNums: read, WriteQueueNums: write, Perm: 6}
}

// Pass lets d pass, and returns when all that was due has happened.
func (w *World) Pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Takes ends the test unless f takes exactly d.
func (w *World) Takes(d time.Duration, f func()) {
	w.Helper()
	start := time.Now()
	f()
	check.Equal(w, "duration", time.Since(start), d)
}

// Logged counts the log entries whose message contains text.
func (w *World) Logged(text string) int { return w.logs.FilterMessageSnippet(text).Len() }

// DefaultUsers have rights to the topic t and the group g, except for other.
var DefaultUsers = []string{
	"inner", "owner All Topic:t Group:g", "reader Sub Topic:t Group:g", "writer Pub Topic:t",
	"other All Topic:other Group:other", "topiconly All Topic:t", "grouponly All Group:g",
}

// SetUsers sets a broker's users. Each is a name, an action and the resources on which it is
// allowed. A name alone is a super user. A resource may end in @ and the client's address.
func (s *Server) SetUsers(lines ...string) {
	var users []body.UserInfo
	var acls []body.AclInfo
	for _, line := range lines {
		words := strings.Fields(line)
		user := body.UserInfo{Username: words[0], Password: "pw", UserType: "Super"}
		if len(words) > 1 {
			user.UserType = "Normal"
			var entries []body.PolicyEntryInfo
			for _, word := range words[2:] {
				parts := strings.Split(word, "@")
				entries = append(entries, body.PolicyEntryInfo{
					Actions: words[1:2], Decision: "Allow", Resource: parts[0], SourceIps: parts[1:],
				})
			}
			policies := []body.PolicyInfo{{Entries: entries}}
			acls = append(acls, body.AclInfo{Subject: auth.SubjectPrefix + words[0], Policies: policies})
		}
		users = append(users, user)
	}
	s.On(code.AuthListUser, Answer(nil, JSON(&users)))
	s.On(code.AuthListACL, Answer(nil, JSON(&acls)))
}

// SetUsers sets the users of both brokers.
func (w *World) SetUsers(lines ...string) {
	w.A.SetUsers(lines...)
	w.B.SetUsers(lines...)
}

// Login returns the credentials of a user.
func Login(name string) auth.Credentials { return auth.Credentials{AccessKey: name, SecretKey: "pw"} }

// JSON encodes a body.
func JSON[T any](value *T) string { return string(fastjson.Marshal(value)) }

// Record encodes a stored message whose CommitLog offset is 100 times its queue offset. props
// alternates names and values.
func Record(d message.Draft, queueOffset int64, props ...string) string {
	d.BornHost = netip.MustParseAddrPort(ClientHost + ":1")
	d.StoreHost = netip.MustParseAddrPort(serverHost + ":4")
	for i := 0; i < len(props); i += 2 {
		d.Properties = message.AppendProp(d.Properties, props[i], props[i+1])
	}
	return string(check.Must(&d, d.Prepare()).Encode(nil, queueOffset, 100*queueOffset, 2000))
}
