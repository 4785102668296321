package mirror

import (
	"context"
	"fmt"
	"io"
	"math"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/zap/zaptest"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
)

type keys = map[string]string

func equal[T any](t testing.TB, want, got T) {
	t.Helper()
	if reflect.DeepEqual(want, got) { // Much faster than Diff.
		return
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("-want +got:\n%s", diff)
	}
}

func contains(t testing.TB, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Fatalf("%q is missing from:\n%s", part, text)
	}
}

func eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	check.Within(t, time.Minute, what, condition)
}

// background runs f until the test ends or stop is called.
func background(t testing.TB, f func(context.Context) error) (stop func()) {
	end := testcluster.Run(t, f)
	stop = func() { end(nil) }
	t.Cleanup(stop)
	return stop
}

// site is a name server with single brokers, all in DefaultCluster.
type site struct {
	*cluster
	t       testing.TB
	addr    string
	servers *testcluster.Cluster
	keys    keys
	brokers map[string]*testcluster.Server
	sent    int
	wrap    func(adminclient.Transport) adminclient.Transport // Optional, for the mirror's connections.
	answers *sync.Map
}

func startSite(t testing.TB, brokerKeys keys, brokers ...string) *site {
	s := &site{t: t, keys: brokerKeys, brokers: map[string]*testcluster.Server{}, answers: &sync.Map{}}
	s.servers = testcluster.Start(t, testcluster.Options{
		Keys:      testcluster.Merge(keys{"maxIndexNum": "100000"}, brokerKeys),
		NamesKeys: brokerKeys, // For those about TLS.
	})
	s.addr = s.servers.Names
	config, _ := s.connection()
	s.cluster = newCluster("test", config)
	for _, name := range brokers {
		s.startBroker(name)
	}
	return s
}

func (s *site) connection() (adminclient.Config, *remoting.Client) {
	client := remoting.NewClient(nil, nil)
	s.t.Cleanup(client.Close)
	user, err := auth.ParseCredentials(s.keys["initAuthenticationUser"])
	check.NoError(s.t, err)
	config := adminclient.Config{NameServers: []string{s.addr}, Transport: client, Credentials: user}
	if s.wrap != nil {
		config.Transport = s.wrap(client)
	}
	return config, client
}

func (s *site) startBroker(name string) {
	if s.brokers[name] == nil {
		s.brokers[name] = s.servers.NewBroker(keys{"brokerName": name})
	}
	s.servers.Restart(s.brokers[name])
	eventually(s.t, "the registration", func() bool {
		groups, _ := s.lookupGroups(s.t.Context())
		s.view.Store(&groups)
		return groups[name].addr == s.brokers[name].Addr
	})
}

func (s *site) stopBroker(name string) { s.servers.Shutdown(s.brokers[name]) }

func (s *site) master(name string) string { return (*s.view.Load())[name].addr }

// putTopic creates or resizes the topic T.
func (s *site) putTopic(counts shape, attributes keys) {
	for name, count := range counts {
		check.NoError(s.t, s.admin.PutTopic(s.t.Context(), s.master(name), &body.TopicConfig{
			TopicName: "T", ReadQueueNums: count, WriteQueueNums: count, Perm: 6,
			Attributes: adminclient.AttributeChanges(nil, attributes),
		}))
		eventually(s.t, "the route", func() bool { return s.shape()[name] == count })
	}
}

func (s *site) shape() shape {
	counts, _ := s.routeShape(s.t.Context(), "T")
	return counts
}

func (s *site) send(d destination, text string, props keys) {
	q := adminclient.Broker{Name: d.Broker, Addr: s.master(d.Broker)}.Queue("T", d.Queue)
	_, err := s.admin.Send(s.t.Context(), q, adminclient.Outgoing{Body: []byte(text), Properties: props})
	check.NoError(s.t, err)
}

// fill sends count messages to every queue.
func (s *site) fill(count int) {
	for _, d := range s.shape().queues() {
		for range count {
			s.sent++
			s.send(d, fmt.Sprint(s.addr, "#", s.sent), nil)
		}
	}
}

func (s *site) records(d destination) (list []record) {
	_, err := scan(s.t.Context(), s.queue("T", d.Broker, d.Queue), 0, math.MaxInt64, func(r *record) (bool, error) {
		list = append(list, *r)
		return true, nil
	})
	check.NoError(s.t, err)
	return list
}

// contents returns the bodies of each queue, once the topic holds at least total messages.
func (s *site) contents(total int) (queues [][]string) {
	s.t.Helper()
	eventually(s.t, fmt.Sprint(total, " messages"), func() bool {
		found := 0
		queues = nil
		for _, d := range s.shape().queues() {
			list := bodies(s.records(d), "")
			queues, found = append(queues, list), found+len(list)
		}
		return found >= total
	})
	return queues
}

// instance is a mirror with short timeouts.
type instance struct {
	*mirror
	stop, kill func()
}

func (s *site) mirrorTo(to *site, args ...string) *instance {
	i := s.prepare(to, args...)
	i.start(s.t)
	return i
}

func (s *site) prepare(to *site, args ...string) *instance {
	if len(args) == 0 || args[0] != "-topics" {
		args = append(args, "-topics", "T")
	}
	o, err := parseOptions(append(args, "-from", s.addr, "-to", to.addr))
	check.NoError(s.t, err)
	o.tick, o.leaseTime = 50*time.Millisecond, time.Second
	source, sourceClient := s.connection()
	target, targetClient := to.connection()
	i := &instance{}
	i.mirror, err = connect(s.t.Context(), o, source, target, zaptest.NewLogger(s.t))
	check.NoError(s.t, err)
	i.kill = func() {
		sourceClient.Close()
		targetClient.Close()
		i.stop()
	}
	return i
}

func (i *instance) start(t testing.TB) {
	i.stop = background(t, func(ctx context.Context) error {
		i.run(ctx)
		return nil
	})
}

func environment(variables keys) func(string) (string, bool) {
	return func(name string) (string, bool) {
		value, ok := variables[name]
		return value, ok
	}
}

// command runs castor mirror and returns its output and error, with blanks collapsed.
func (s *site) command(to *site, args ...string) string {
	var out strings.Builder
	args = append(args, "-from", s.addr, "-to", to.addr, "-topics", "T")
	var err error
	if s.wrap == nil && to.wrap == nil {
		err = Main(s.t.Context(), args, environment(nil), &out, io.Discard)
	} else if m := s.prepare(to, args...); m.command == commandStatus {
		err = m.printStatus(s.t.Context(), &out)
	} else {
		err = m.moveGroups(s.t.Context(), &out)
	}
	return fmt.Sprint(strings.Join(strings.Fields(out.String()), " "), " error: ", err)
}

func (s *site) awaitLagZero(to *site) {
	s.t.Helper()
	contains(s.t, s.command(to, "status", "-wait", "1m"), "Total lag: 0 error: <nil>")
}
