package upstream_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func newLink(w *fake.World, onEvent upstream.EventFunc) *upstream.Link {
	link := w.Cluster.NewLink(remoting.Origin{Language: code.Java, Version: code.Current}, onEvent)
	w.Cleanup(link.Close)
	return link
}

func start(w *fake.World, link *upstream.Link) <-chan error {
	done := make(chan error, 1)
	go func() { done <- do(w, link, "a") }()
	w.Pass(0)
	return done
}

func TestAMasterMayRefuseEightTimes(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.A.On(ping, fake.Refuse(code.NoPermission), fake.Refuse(code.ServiceNotAvailable))
		check.Equal(w, "final", upstream.HasCode(do(w, w.Cluster.Shared, "a"), code.NoPermission), true)
		w.A.Count(ping, 1)
		check.Equal(w, "healthy", w.Cluster.FirstHealthy([]string{"a", "b"}), "a")

		w.Takes(635*ms, func() {
			check.Equal(w, "refused", upstream.HasCode(do(w, w.Cluster.Shared, "a"), code.ServiceNotAvailable), true)
		})
		w.Pass(time.Until(w.A.Count(ping, 8)[6].At.Add(2 * time.Second)))
		check.Equal(w, "avoided", w.Cluster.FirstHealthy([]string{"a", "b"}), "b")
		check.Equal(w, "without a choice", w.Cluster.FirstHealthy([]string{"a"}), "a")
		w.Pass(1)
		check.Equal(w, "healthy again", w.Cluster.Healthy("a"), true)
	})
}

func TestARequestWaitsForTheNextMaster(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.A.Stop()
		done := start(w, newLink(w, nil))
		check.Equal(w, "the request and the search for controllers are held", w.Cluster.Held.Load(), 2)
		w.SetBroker("a", w.B.Addr)
		w.B.On(ping, fake.Refuse(code.ServiceNotAvailable), fake.Answer(nil, ""))
		w.Takes(time.Second+10*ms, func() { check.NoError(w, <-done) })
		w.B.Count(ping, 2)
		check.Equal(w, "held", w.Cluster.Held.Load(), 0)
	})
}

// An election takes longer than eight refusals if the leader of the controllers was on the master's host.
func TestRequestsWaitWhileAPortKeeperHoldsThePortOfTheMaster(t *testing.T) {
	for _, isOneway := range []bool{false, true} {
		fake.Run(t, nil, func(w *fake.World) {
			w.A.Relay()
			link, done := newLink(w, nil), make(chan error, 1)
			go func() {
				_, err := link.Do(w.Within(time.Minute), "a", upstream.Request{Code: ping, Oneway: isOneway})
				done <- err
			}()
			w.Pass(2 * time.Second)
			check.Equal(w, "requests that have ended", len(done), 0)
			check.Equal(w, "receives pass the group over", w.Cluster.Silent("a"), true)

			w.A.Stop()
			w.A.Start()
			check.NoError(w, <-done)
			w.A.Count(ping, 1)
		})
	}
}

func startSend(w *fake.World, link *upstream.Link) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := link.Do(w.Within(time.Minute), "a", upstream.Request{Code: code.SendMessageV2})
		done <- err
	}()
	w.Pass(0)
	return done
}

func TestASendThatHasReachedNoMasterKeepsItsRefusal(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.A.Stop()
		done := startSend(w, newLink(w, nil))
		w.B.On(code.SendMessageV2, fake.Refuse(code.MessageIllegal))
		w.SetBroker("a", w.B.Addr)
		err := <-done
		check.Equal(w, fmt.Sprint(err), upstream.HasCode(err, code.MessageIllegal), true)
	})
}

func TestASendThatMayBeStoredIsNotRefusedByAFullConnection(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link := newLink(w, nil)
		w.A.On(code.SendMessageV2, func(r *fake.Request) { r.Conn.Close() })
		w.A.On(ping, fake.Hold)
		done := startSend(w, link)
		start(w, link)
		var isFull atomic.Bool
		for !isFull.Load() {
			sent := link.TryGo("a", upstream.Request{Code: ping}, func(*remoting.Reply, error) { isFull.Store(true) })
			check.Equal(w, "the link is connected", sent, true)
		}
		err := <-done
		check.Equal(w, fmt.Sprint(err), upstream.HasCode(err, code.ServiceNotAvailable), true)
	})
}

func TestAFormerMasterMayAnswerBriefly(t *testing.T) {
	for delay, repeats := range map[time.Duration]int{150*ms - 1: 0, 150 * ms: 1} {
		fake.Run(t, nil, func(w *fake.World) {
			w.A.On(ping, fake.Hold)
			done := start(w, w.Cluster.Shared)
			w.SetBroker("a", w.B.Addr)
			w.Pass(time.Second + delay)
			fake.Answer(nil, "")(w.A.One(ping))
			check.NoError(w, <-done)
			w.B.Count(ping, repeats)
		})
	}
}

func TestWhatEndsARequest(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link := newLink(w, nil)
		w.A.On(ping, fake.Hold)
		fails := func(ctx context.Context, req upstream.Request, want error, after time.Duration) {
			w.Helper()
			w.Takes(after, func() {
				_, err := link.Do(ctx, "a", req)
				check.Equal(w, fmt.Sprint(err), errors.Is(err, want), true)
			})
		}
		for _, size := range []int{remoting.LargestFrame, remoting.MaxFrame + 1} { // The broker refuses the second.
			fails(w.Within(time.Minute), upstream.Request{Body: make([]byte, size)}, remoting.ErrTooLarge, 0)
		}
		ctx, cancel := context.WithCancel(w.Context())
		time.AfterFunc(time.Second, cancel)
		fails(ctx, upstream.Request{Code: ping}, context.Canceled, time.Second)
		check.Equal(w, "healthy", w.Cluster.Healthy("a"), true)
		fails(w.Within(time.Second), upstream.Request{Code: ping}, context.DeadlineExceeded, time.Second)
		check.Equal(w, "healthy after a timeout", w.Cluster.Healthy("a"), false)
		time.AfterFunc(time.Second, link.Close)
		fails(w.Within(time.Minute), upstream.Request{Code: ping}, upstream.ErrLinkClosed, time.Second)
	})
}

func TestOnlyAnAbandonedReplyIsLate(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		late := make(chan string, 3)
		req := upstream.Request{Code: ping, Late: func(reply *remoting.Reply) { late <- string(reply.Body) }}
		w.A.On(ping, fake.Answer(nil, "timely"), fake.Hold)
		check.Equal(w, "reply", string(check.Must(w.Cluster.Shared.Do(w.Within(ms), "a", req)).Body), "timely")
		for range 2 {
			_, err := w.Cluster.Shared.Do(w.Within(ms), "a", req)
			check.Equal(w, "timed out", errors.Is(err, context.DeadlineExceeded), true)
		}
		fake.Answer(nil, "late")(w.A.Count(ping, 3)[1])
		w.A.Stop()
		w.Pass(0)
		check.Equal(w, "late replies", len(late), 1)
		check.Equal(w, "late reply", <-late, "late")
	})
}

func TestTryGoNeedsAConnectionToThePresentMaster(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link, results := newLink(w, nil), make(chan error, 1)
		try := func(oneway bool) bool {
			return link.TryGo("a", upstream.Request{Code: ping, Oneway: oneway},
				func(_ *remoting.Reply, err error) { results <- err })
		}
		check.Equal(w, "sent without a connection", try(false), false)
		check.Must(link.Do(w.Context(), "a", upstream.Request{Code: ping, Oneway: true}))
		first := w.A.One(ping)
		check.Equal(w, "request", fmt.Sprint(first.Oneway, first.Language), fmt.Sprint(true, code.Java))
		for _, oneway := range []bool{false, true} {
			check.Equal(w, "sent", try(oneway), true)
			check.NoError(w, <-results)
			check.Equal(w, "oneway", w.A.One(ping).Oneway, oneway)
		}
		first.Conn.Close()
		w.Pass(0)
		check.Equal(w, "sent on a closed connection", try(false), false)
		check.NoError(w, do(w, link, "a"))
		w.SetBroker("a", w.B.Addr)
		w.Pass(time.Second)
		check.Equal(w, "sent to a former master", try(false), false)
	})
}

func TestBroadcastReturnsAtTheFirstSuccess(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link, req := newLink(w, nil), upstream.Request{Code: ping}
		w.A.On(ping, fake.Hold)
		w.Takes(0, func() { check.NoError(w, link.Broadcast([]string{"b", "a", "b"}, req, time.Second)) })
		w.A.One(ping)
		w.B.On(ping, fake.Refuse(code.NoPermission))
		w.Takes(time.Second, func() {
			err := link.Broadcast(nil, req, time.Second)
			check.Equal(w, "timed out", errors.Is(err, context.DeadlineExceeded), true)
		})
		w.A.One(ping)
		w.B.Count(ping, 2)
	})
}

func TestALinkWithAHeartbeatFollowsItsGroups(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link := newLink(w, nil)
		link.SetHeartbeat(&upstream.Request{Code: code.HeartBeat, Body: []byte("beat")})
		first, second := start(w, link), start(w, link)
		check.NoError(w, errors.Join(<-first, <-second))
		for range 2 {
			w.A.One(code.HeartBeat).Conn.Close()
			w.Pass(5*ms - 1)
			w.A.Count(code.HeartBeat, 0)
			w.Pass(100 * ms)
		}
		check.Equal(w, "heartbeat", w.A.One(code.HeartBeat).Body, "beat")

		w.A.Stop()
		stopped := time.Now()
		w.Pass(50 * ms)
		w.A.Start()
		w.Pass(time.Second)
		check.Equal(w, "the pauses double", w.A.One(code.HeartBeat).At.Sub(stopped), 75*ms)

		w.SetBroker("a", w.B.Addr)
		w.Pass(2 * time.Second)
		conn := w.B.One(code.HeartBeat).Conn
		conn.Close()
		w.Pass(0)
		link.SetHeartbeat(nil)
		w.Pass(time.Second)
		check.Equal(w, "reconnected without a heartbeat", link.TryGo("a", upstream.Request{}, nil), false)
	})
}

func TestALinkDoesNotRejoinAMasterThatHadNoRoomForIt(t *testing.T) {
	for answer, rejoins := range map[code.Response]int{code.SystemBusy: 0, code.NoPermission: 1} {
		fake.Run(t, nil, func(w *fake.World) {
			link, beat := newLink(w, nil), upstream.Request{Code: code.HeartBeat}
			link.SetHeartbeat(&beat)
			w.A.On(code.HeartBeat, fake.Refuse(answer))
			check.NoError(w, do(w, link, "a"))
			w.Pass(time.Second)
			w.A.One(code.HeartBeat).Conn.Close()
			w.Pass(time.Second)
			w.A.Count(code.HeartBeat, rejoins)

			check.Must(link.Call(w.Context(), "a", beat))
			w.SetBroker("a", w.B.Addr)
			w.Pass(2 * time.Second)
			w.B.One(code.HeartBeat)
		})
	}
}

func TestALinkThatFoundNoRoomRejoinsAfterTheLossOfItsMaster(t *testing.T) {
	for name, recovery := range map[string]func(*fake.World) *fake.Server{
		"a new master": func(w *fake.World) *fake.Server {
			w.SetBroker("a", w.B.Addr)
			return w.B
		},
		"a restart": func(w *fake.World) *fake.Server {
			w.A.Start()
			return w.A
		},
	} {
		t.Run(name, func(t *testing.T) {
			fake.Run(t, nil, func(w *fake.World) {
				link := newLink(w, nil)
				link.SetHeartbeat(&upstream.Request{Code: code.HeartBeat})
				w.A.On(code.HeartBeat, fake.Refuse(code.SystemBusy))
				check.NoError(w, do(w, link, "a"))
				w.Pass(time.Second)
				w.A.One(code.HeartBeat)
				w.A.Stop()
				w.Pass(3 * time.Second)
				master := recovery(w)
				w.Pass(2 * time.Second)
				master.One(code.HeartBeat)
			})
		})
	}
}

func TestRejoiningEndsAfterThirtySeconds(t *testing.T) {
	for outage, beats := range map[time.Duration]int{29 * time.Second: 2, 31 * time.Second: 1} {
		fake.Run(t, nil, func(w *fake.World) {
			link := newLink(w, nil)
			link.SetHeartbeat(&upstream.Request{Code: code.HeartBeat})
			check.NoError(w, do(w, link, "a"))
			w.A.Stop()
			w.Pass(outage)
			w.A.Start()
			w.Pass(time.Second)
			w.A.Count(code.HeartBeat, beats)
		})
	}
}

func TestEventsReachOnlyAClientsLink(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		own := newLink(w, func(broker string, r *remoting.Request) { r.Reply(code.Success, broker, nil, nil) })
		for link, want := range map[*upstream.Link]string{
			own: "a", w.Cluster.Shared: "this connection belongs to no client",
		} {
			check.NoError(w, do(w, link, "a"))
			reply := <-fake.Ask(w.A.One(ping).Conn, code.GetConsumerRunningInfo, nil, "")
			check.Equal(w, "remark", string(reply.Remark), want)
		}
	})
}

func TestAClientsRequestDoesNotGetTheProxysRights(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	check.NoError(t, os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600))
	const addr = fake.ClientHost + ":7"
	for file, hop := range map[string]string{"": "", secret: addr} {
		fake.Run(t, fake.Guarded(fake.Keys{"clusterSecretFile": file}), func(w *fake.World) {
			send := func(req upstream.Request, fields ...string) {
				w.Helper()
				req.Code = ping
				check.Must(w.Cluster.Shared.Do(w.Context(), "a", req))
				w.A.One(ping, fields...)
			}
			caller := &upstream.Caller{Addr: netip.MustParseAddrPort(addr)}
			send(upstream.Request{}, "AccessKey=inner", "castorHop=")
			send(upstream.Request{Caller: caller}, "AccessKey=", "castorHop="+hop)
			caller.Identity = identity(w, "owner")
			send(upstream.Request{Caller: caller, Header: fake.Fields{"topic": "t"}},
				"AccessKey=owner", "topic=t", "castorHop="+hop)
		})
	}
}

func TestAWriteStatesItsDeadlineAndEpoch(t *testing.T) {
	fake.Run(t, fake.Keys{"controllerAddr": fake.ControllerAddr}, func(w *fake.World) {
		elected := fake.Fields{"masterAddress": w.A.Addr, "masterEpoch": "7"}
		w.Controller.On(code.ControllerGetReplicaInfo, fake.Answer(elected, ""))
		link, send := newLink(w, nil), upstream.Request{Code: code.SendMessageV2}
		check.NoError(w, do(w, link, "a"))
		w.Pass(time.Second)
		deadlineOf := func(within time.Duration) int {
			check.Must(link.Do(w.Within(within), "a", send))
			return check.Must(strconv.Atoi(w.A.One(send.Code, rocketmq.EpochField+"=7").Fields[rocketmq.DeadlineField]))
		}
		check.Equal(w, "two seconds less the drift", deadlineOf(3*time.Second)-deadlineOf(time.Second), 1998)
		tryOnce := func(epoch string) {
			check.Equal(w, "sent", link.TryGo("a", send, func(*remoting.Reply, error) {}), true)
			w.Pass(0)
			w.A.One(send.Code, rocketmq.EpochField+"="+epoch, rocketmq.DeadlineField+"=")
		}
		tryOnce("7")
		w.Controller.Stop()
		w.Pass(4 * time.Second)
		tryOnce("")
		check.NoError(w, do(w, link, "a"))
		w.A.Count(ping, 2)[1].Expect(w, rocketmq.DeadlineField+"=")
	})
}

func TestABusyMasterIsNotUnavailable(t *testing.T) {
	for remark, want := range map[string]bool{
		"[OVERLOAD]": false, "[PC_SYNCHRONIZED]": false, "[TIMEOUT_CLEAN_QUEUE]": false, "not the master": true,
	} {
		var reply remoting.Reply
		reply.Code = int32(code.ServiceNotAvailable)
		reply.Remark = []byte(remark)
		check.Equal(t, remark, upstream.Unavailable(&reply), want)
	}
}
