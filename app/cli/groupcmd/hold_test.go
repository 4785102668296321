package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// holdKeys calls whileHeld for the topic Keys, and returns its output and its error.
func (g *growing) holdKeys(client *adminclient.Client, on map[string]func(), change error) string {
	out := &watcher{on: on}
	t := &tool{client: client, stdout: out}
	h := handover.Hold{Command: "retire a", Topics: []string{"Keys"}}
	err := t.runner().WhileHeld(g.t.Context(), h, handover.Options{Timeout: check.Timeout}, func() error {
		t.printf("changed\n")
		return change
	})
	return fmt.Sprint(out.String(), "error: ", err)
}

// startIdle returns a group whose topic Keys has no consumer.
func startIdle(t *testing.T) *growing {
	g := startGrowing(t, nil, "a")
	g.setUp("updateTopic -b @a -t Keys -r 1 -w 1")
	g.awaitSenders("Keys", "a")
	return g
}

// secondNames answers for a further name server with the function, or else as the first does.
type secondNames struct {
	adminclient.Transport
	first  string
	answer func(code.Request) (*remoting.Reply, error)
}

func (s secondNames) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if addr == "second" {
		if r, err := s.answer(rc); r != nil || err != nil {
			return r, err
		}
		addr = s.first
	}
	return s.Transport.Call(ctx, addr, rc, h, data)
}

func (g *growing) withSecondNames(answer func(code.Request) (*remoting.Reply, error)) *adminclient.Client {
	cfg := g.client.Config
	cfg.NameServers, cfg.Transport = []string{g.Names, "second"}, secondNames{g.Transport, g.Names, answer}
	return adminclient.New(cfg)
}

func TestHoldNeedsEveryNameServer(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startIdle(t)
		away := g.withSecondNames(func(code.Request) (*remoting.Reply, error) { return nil, errors.New("away") })
		g.expect(g.holdKeys(away, nil, nil), "error: cannot pause sends", "without every name server")

		route, lagging := check.Must(g.client.Route(t.Context(), "Keys")), true
		second := g.withSecondNames(func(rc code.Request) (*remoting.Reply, error) {
			if rc != code.GetRouteInfoByTopic || !lagging {
				return nil, nil
			}
			r := &remoting.Reply{}
			r.Body = body.EncodeRoute(route, false)
			return r, nil
		})
		g.expect(g.holdKeys(second, nil, nil),
			"error: sends to the ordered topics are not paused", "safely: the name server second", "is undone")
		check.Equal(t, "holds", g.holds(), 0)

		route.QueueDatas[0].Perm = 0
		g.expect(g.holdKeys(second, map[string]func(){"name servers differ": func() {
			check.Equal(t, "holds", g.holds(), 1)
			lagging = false
		}}, nil), "changed\nWaiting: the name servers differ", "error: <nil>")

		g.expect(g.holdKeys(g.client, map[string]func(){"Sends are held": func() {
			check.NoError(t, g.client.DeleteKV(t.Context(), routeext.HoldNamespace, "Keys"))
		}}, nil), "that.\nerror: sends to the ordered topics are not paused")

		other := testcluster.Start(t, testcluster.Options{})
		check.Must(g.client.UpdateBrokerConfig(t.Context(), g.addr["a"], "namesrvAddr", g.Names+";"+other.Names))
		g.expect(g.holdKeys(g.client, nil, nil), "give all of them in -n")
	})
}

func TestHoldNeedsEveryDiscoveredNameServer(t *testing.T) {
	g := startIdle(t)
	other := testcluster.Start(t, testcluster.Options{})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintln(w, g.Names+";"+other.Names)
	}))
	t.Cleanup(web.Close)
	g.AddBroker(testcluster.Keys{
		"brokerName": "b", "namesrvAddr": "", "fetchNamesrvAddrByAddressServer": "true",
		"rmqAddressServerDomain": web.Listener.Addr().String(),
	})
	g.AwaitRoute("b")
	g.expect(g.holdKeys(g.client, nil, nil), other.Names, "give all of them in -n")
}

func TestHoldOutlastsAFailedChange(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startIdle(t)
		g.expect(g.holdKeys(g.client, nil, errors.New("half done")), "error: half done; sends stay held")
		again, o := &tool{client: g.client, stdout: &watcher{}}, handover.Options{Timeout: check.Timeout}
		unchanged := func() error { return nil }
		other := handover.Hold{Command: "add c", Topics: []string{"Keys"}}
		err := again.runner().WhileHeld(t.Context(), other, o, unchanged)
		g.expect(fmt.Sprint(err), "by castor group retire a")

		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		again.stdout = &watcher{on: map[string]func(){"Sends are held": interrupt}}
		g.expect(fmt.Sprint(again.runner().WhileHeld(ctx, handover.Hold{Command: "retire a"}, o, unchanged)),
			"sends stay held")
		g.awaitSenders("Keys", "")
		check.NoError(t, again.runner().WhileHeld(t.Context(), handover.Hold{Command: "retire a"}, o, unchanged))
		g.awaitSenders("Keys", "a")
	})
}

func TestHoldWaitsForPopsAndAbsentMasters(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startIdle(t)
		g.OK(g.addr["a"], code.SendMessage, testcluster.Send("Keys", 0), []byte("first"))
		for group, ordered := range map[string]bool{"fifo": true, "plain": false} {
			g.setUp("updateSubGroup -b @a -g " + group)
			g.OK(g.addr["a"], code.PopMessage, &header.PopMessageRequest{
				ConsumerGroup: group, Topic: "Keys", MaxMsgNums: 1, InvisibleTime: 600_000, Order: ordered,
			}, nil)
		}
		check.Eventually(t, "the offsets of both groups", func() bool { // A pop does not wait for its commit.
			return len(check.Must(g.client.CommittedOffsets(t.Context(), g.addr["a"]))) == 2
		})
		g.expect(g.holdKeys(g.client, map[string]func(){
			`"fifo" is 1 behind in "Keys", "plain" is 1 behind`: func() {
				g.setUp("deleteSubGroup -b @a -g fifo -r true", "deleteSubGroup -b @a -g plain -r true")
				g.Crash(g.Brokers[0])
			},
			"a has no master": func() { g.Restart(g.Brokers[0]) },
		}, nil), "a has no master", "changed", "error: <nil>")
	})
}

// broadcasting answers as a broker does that has recorded the position of a broadcasting group.
type broadcasting struct{ adminclient.Transport }

func (b broadcasting) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	reply, err := b.Transport.Call(ctx, addr, rc, h, data)
	if err == nil && rc == code.QueryTopicConsumeByWho {
		reply.Body = []byte(`{"groupList":["g@broadcast"]}`)
	}
	return reply, err
}

func TestHoldIgnoresTheBroadcastOffsetsOfAnIgnoredGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startIdle(t)
		g.OK(g.addr["a"], code.SendMessage, testcluster.Send("Keys", 0), []byte("first"))
		cfg := g.client.Config
		cfg.Transport = broadcasting{g.Transport}
		run := (&tool{client: adminclient.New(cfg), stdout: io.Discard}).runner()
		h, unchanged := handover.Hold{Topics: []string{"Keys"}}, func() error { return nil }
		o := handover.Options{RouteWait: time.Second, Timeout: time.Second}
		g.expect(fmt.Sprint(run.WhileHeld(t.Context(), h, o, unchanged)), "is 1 behind")
		o.Ignore = []string{"g"}
		check.NoError(t, run.WhileHeld(t.Context(), h, o, unchanged))
	})
}

func TestStaticTopicsAreNotOrdered(t *testing.T) {
	fifo := map[adminclient.Key]any{adminclient.TopicKey("T"): body.TopicConfig{Order: true}}
	groups := []*adminclient.Settings{{Static: map[string]bool{"T": true}}, {Values: fifo}}
	check.Equal(t, "with a mapping", len(planner.OrderedTopics(groups, nil)), 0)
	check.Equal(t, "without one", len(planner.OrderedTopics(groups[1:], nil)), 1)
}
