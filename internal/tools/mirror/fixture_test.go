package mirror

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/namesrv"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
)

type keys = map[string]string

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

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

func eventually(t testing.TB, description string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", description)
		}
	}
}

// background runs f until the test ends or stop is called.
func background(t testing.TB, f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// site is a name server with single brokers, all in DefaultCluster.
type site struct {
	*cluster
	t         testing.TB
	addr, dir string
	keys      keys
	stop      map[string]func()
	sent      int
	wrap      func(adminclient.Transport) adminclient.Transport // Optional, for the mirror's connections.
	answers   *sync.Map
}

func startSite(t testing.TB, brokerKeys keys, brokers ...string) *site {
	s := &site{t: t, dir: t.TempDir(), keys: brokerKeys, stop: map[string]func(){}, answers: &sync.Map{}}
	all := keys{
		"listenPort": "0", "bindAddress": "127.0.0.1", "kvConfigPath": filepath.Join(s.dir, "kv.json"),
		"configStorePath": filepath.Join(s.dir, "namesrv.properties"),
	}
	maps.Copy(all, brokerKeys) // For those about TLS.
	cfg, _, err := conf.Load[conf.Namesrv]("", all, nil)
	must(t, err)
	server, err := namesrv.New(cfg, namesrv.Options{Log: zap.NewNop(), Clock: clock.Real{}, FS: vfs.OS{}})
	must(t, err)
	background(t, server.Run)
	s.addr = server.Addr().String()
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
	must(s.t, err)
	config := adminclient.Config{NameServers: []string{s.addr}, Transport: client, Credentials: user}
	if s.wrap != nil {
		config.Transport = s.wrap(client)
	}
	return config, client
}

func (s *site) startBroker(name string) {
	all := keys{
		"listenPort": "0", "fastListenPort": "-1", "bindAddress": "127.0.0.1", "brokerIP1": "127.0.0.1",
		"brokerName": name, "namesrvAddr": s.addr, "storePathRootDir": filepath.Join(s.dir, name),
		"mappedFileSizeCommitLog": "16777216", "maxHashSlotNum": "1000", "maxIndexNum": "100000",
	}
	maps.Copy(all, s.keys)
	cfg, _, err := conf.Load[conf.Broker]("", all, nil)
	must(s.t, err)
	b, err := broker.New(cfg, broker.Options{Log: zap.NewNop()})
	must(s.t, err)
	s.stop[name] = background(s.t, b.Run)
	eventually(s.t, "the registration", func() bool {
		groups, _ := s.lookupGroups(s.t.Context())
		s.view.Store(&groups)
		return groups[name].addr == b.Addr()
	})
}

func (s *site) master(name string) string { return (*s.view.Load())[name].addr }

// putTopic creates or resizes the topic T.
func (s *site) putTopic(counts shape, attributes keys) {
	for name, count := range counts {
		must(s.t, s.admin.PutTopic(s.t.Context(), s.master(name), &body.TopicConfig{
			TopicName: "T", ReadQueueNums: count, WriteQueueNums: count, Perm: 6, Attributes: asAdditions(attributes),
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
	must(s.t, err)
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
	must(s.t, err)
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
	o, err := parseOptions(append(args, "-from", s.addr, "-to", to.addr), io.Discard)
	must(s.t, err)
	o.tick, o.leaseTime = 50*time.Millisecond, time.Second
	source, sourceClient := s.connection()
	target, targetClient := to.connection()
	i := &instance{}
	i.mirror, err = connect(s.t.Context(), o, source, target, zaptest.NewLogger(s.t))
	must(s.t, err)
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
