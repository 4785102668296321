package castortest_test

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/castor-mq/castor/castortest"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// No goroutine outlives its cluster. That includes netpoll's pollers, so the application's netpoll is untouched.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// brokerOf looks up a topic once, as a client does that knows only the name server.
func brokerOf(c testcluster.Client, mq *castortest.Cluster, topic string) string {
	c.T.Helper()
	reply := c.OK(mq.NameServer, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic}, nil)
	route := testcluster.Body[body.TopicRouteData](c.T, reply)
	return cluster.RouteMasters(&route)["broker-a"]
}

func TestTopicsAndGroupsExistAtTheFirstAttempt(t *testing.T) {
	t.Parallel()
	mq := castortest.Start(t, castortest.Topic("Orders"), castortest.Topic("Payments:fifo:2"),
		castortest.OrderedGroup("billing"), castortest.Option{})
	c := testcluster.NewClient(t, nil)
	for topic, want := range map[string]string{"Orders": "NORMAL 8", "Payments": "FIFO 2"} {
		broker := brokerOf(c, mq, topic)
		c.OK(broker, code.SendMessage, testcluster.Send(topic, 0), []byte("direct"))
		c.OK(mq.Endpoint, code.SendMessage, testcluster.Send(topic, 0), []byte("relayed"))
		reply := c.OK(broker, code.GetTopicConfig, &header.GetTopicConfigRequest{Topic: topic}, nil)
		config := testcluster.Body[body.TopicConfig](t, reply)
		check.Equal(t, topic, fmt.Sprint(config.Attributes["message.type"], " ", config.WriteQueueNums), want)
	}
	reply := c.OK(brokerOf(c, mq, "Orders"), code.GetSubscriptionGroupConfig,
		&header.GetSubscriptionGroupConfigRequest{Group: "billing"}, nil)
	check.Equal(t, "ordered", testcluster.Body[body.SubscriptionGroupConfig](t, reply).ConsumeMessageOrderly, true)
}

func TestAMessageLargerThanTheUsualSegment(t *testing.T) {
	t.Parallel()
	mq := castortest.Start(t, castortest.Topic("Large"), castortest.Set("maxMessageSize", "20971520"))
	testcluster.NewClient(t, nil).OK(mq.Endpoint, code.SendMessage, testcluster.Send("Large", 0), make([]byte, 12<<20))
}

func TestAccessControl(t *testing.T) {
	t.Parallel()
	for _, topology := range []castortest.Option{{}, castortest.Replicated()} {
		mq := castortest.Start(t, topology, castortest.Topic("Orders"), castortest.Set("authenticationEnabled", "true"),
			castortest.Set("initAuthenticationUser", `{"username":"root","password":"secret"}`))
		stranger := testcluster.NewClient(t, nil)
		user := stranger.As("root", "secret")
		for _, addr := range []string{brokerOf(user, mq, "Orders"), mq.Endpoint} {
			user.OK(addr, code.SendMessage, testcluster.Send("Orders", 0), []byte("signed"))
			reply := stranger.Reply(addr, code.SendMessage, testcluster.Send("Orders", 0), []byte("unsigned"))
			check.Equal(t, "the answer to a stranger", code.Response(reply.Code), code.NoPermission)
		}
	}
}

func TestAClientKeepsItsRouteThroughKilledMasters(t *testing.T) {
	t.Parallel()
	mq := castortest.Start(t, castortest.Replicated(), castortest.Topic("Orders"))
	c := testcluster.NewClient(t, nil)
	broker, sent, hosts := brokerOf(c, mq, "Orders"), []string{"a", "b", "c", "d"}, []string(nil)
	for i, text := range sent {
		if i > 0 {
			mq.KillMaster()
		}
		// A machine that stalls can outlast the proxy's hold.
		reply := c.Served(broker, code.SendMessage, testcluster.Send("Orders", 0), []byte(text))
		var stored header.SendMessageResponse
		check.NoError(t, reply.Decode(&stored))
		hosts = append(hosts, stored.MsgID[:16]) // An id begins with the address of the master.
	}
	check.Equal(t, "masters in turn", len(slices.Compact(hosts)), len(sent))
	check.Eventually(t, "all messages are read", func() bool {
		reply := c.Reply(broker, code.PullMessage, testcluster.Pull("readers", "Orders", 0, 0), nil)
		return slices.Equal(slices.Compact(testcluster.Texts(t, reply)), sent)
	})
}

// recorder is a test whose failure is expected.
type recorder struct {
	testing.TB
	failed bool
	output strings.Builder
}

func (r *recorder) Failed() bool { return r.failed }

func (r *recorder) Logf(format string, args ...any) { fmt.Fprintf(&r.output, format, args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.failed = true
	r.Logf(format, args...)
	runtime.Goexit()
}

// failure runs a test with its cleanups, and returns what it has printed.
func failure(t *testing.T, test func(testing.TB)) string {
	r := new(recorder)
	t.Run("", func(t *testing.T) {
		r.TB = t
		done := make(chan struct{})
		go func() {
			defer close(done)
			test(r)
		}()
		<-done
	})
	return r.output.String()
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	for want, option := range map[string]castortest.Option{
		`"autoCreateTopicEnable"?`:   castortest.Set("autoCreateTopicEnabled", "false"),
		"maxMessageSize=large: want": castortest.Set("maxMessageSize", "large"),
		"enableProxyAutoRenew=2":     castortest.Set("enableProxyAutoRenew", "2"),
		"initAuthenticationUser":     castortest.Set("initAuthenticationUser", "{"),
		"create topic TBW102":        castortest.Topic("TBW102"),
	} {
		if got := failure(t, func(t testing.TB) { castortest.Start(t, option) }); !strings.Contains(got, want) {
			t.Errorf("want %q in %q", want, got)
		}
	}
	got := failure(t, func(t testing.TB) { castortest.Start(t).KillMaster() })
	for _, want := range []string{"a single broker has no replica", "the end of the servers' log", "broker stopped"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in %q", want, got)
		}
	}
}

func TestTheProcessIsLeftAsItWas(t *testing.T) {
	t.Setenv("NAMESRV_ADDR", "127.0.0.1:1")
	t.Setenv("ROCKETMQ_AUTHENTICATION_ENABLED", "true")
	settings := func() string {
		percent := debug.SetGCPercent(100)
		debug.SetGCPercent(percent)
		return fmt.Sprint(percent, debug.SetMemoryLimit(-1), runtime.GOMAXPROCS(0), runtime.MemProfileRate)
	}
	before := settings()
	var mq *castortest.Cluster
	t.Run("", func(t *testing.T) {
		mq = castortest.Start(t, castortest.Topic("Orders"))
		testcluster.NewClient(t, nil).OK(mq.Endpoint, code.SendMessage, testcluster.Send("Orders", 0), []byte("text"))
	})
	check.Equal(t, "the runtime's settings", settings(), before)
	for _, addr := range []string{mq.NameServer, mq.Endpoint} {
		check.Succeeds(t, func() error {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return err
			}
			return l.Close()
		}, check.Is(syscall.EADDRINUSE)) // A connection of another process may have drawn the free port.
	}
}

// allocatedMiB returns the space that the temporary folders of a test take on the disk.
func allocatedMiB(t testing.TB) (mib float64) {
	check.NoError(t, filepath.Walk(filepath.Dir(t.TempDir()), func(_ string, info fs.FileInfo, err error) error {
		if err == nil { // A temporary file may have been renamed.
			mib += float64(info.Sys().(*syscall.Stat_t).Blocks) * 512 / (1 << 20)
		}
		return nil
	}))
	return mib
}

func TestABrokerTakesLittleDisk(t *testing.T) {
	t.Parallel()
	mq := castortest.Start(t, castortest.Topic("Orders"))
	c := testcluster.NewClient(t, nil)
	for queue := range int32(8) {
		c.OK(mq.Endpoint, code.SendMessage, testcluster.Send("Orders", queue, "KEYS", fmt.Sprint(queue)), []byte("x"))
	}
	if mib := allocatedMiB(t); mib == 0 || mib > 5 {
		t.Errorf("the broker takes %.2f MiB", mib)
	}
}

// scope runs its cleanups on demand, so that each round of a benchmark has the machine to itself.
type scope struct {
	testing.TB
	dir      string
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// TempDir returns folders with one parent, as that of package testing does.
func (s *scope) TempDir() string { return check.Must(os.MkdirTemp(s.dir, "")) }

// BenchmarkStart reports the time from the call of Start to the first acknowledgement through the proxy.
func BenchmarkStart(b *testing.B) {
	for name, topology := range map[string]castortest.Option{"single": {}, "replicated": castortest.Replicated()} {
		b.Run(name, func(b *testing.B) {
			var times []float64
			var mib float64
			for b.Loop() {
				s, began := &scope{TB: b, dir: b.TempDir()}, time.Now()
				mq := castortest.Start(s, topology, castortest.Topic("Orders"))
				c := testcluster.NewClient(s, nil)
				c.OK(mq.Endpoint, code.SendMessage, testcluster.Send("Orders", 0), []byte("x"))
				times = append(times, time.Since(began).Seconds()*1000)
				mib = max(mib, allocatedMiB(s))
				for _, cleanup := range slices.Backward(s.cleanups) {
					cleanup()
				}
			}
			slices.Sort(times)
			b.ReportMetric(times[0], "best-ms")
			b.ReportMetric(times[len(times)/2], "median-ms")
			b.ReportMetric(mib, "disk-MiB")
		})
	}
}
