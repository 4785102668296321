package past

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

const topic, group = "T", "G"

// workload produces and consumes at known rates, and keeps its own counts. Like castor consume, it sends no heartbeats.
type workload struct {
	*testcluster.Cluster
	admin  *adminclient.Client
	queues []*workQueue // One on each broker group.
	// in and out are the messages a second that each queue gets, and that are consumed in it.
	in, out int64
	seconds []second
}

type workQueue struct {
	master      adminclient.Broker
	end, offset int64
	padding     int
}

// second holds what the workload has done in one second, and its lag afterwards.
type second struct {
	at           time.Time
	in, out, lag float64
}

func (w *workload) addQueue(name, addr string) {
	w.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 1), nil)
	w.OK(addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"G","consumeEnable":true}`))
	w.queues = append(w.queues, &workQueue{master: adminclient.Broker{Name: name, Addr: addr}})
}

func (w *workload) run(seconds int) {
	for range seconds {
		s := second{at: time.Now()}
		for _, q := range w.queues {
			for range w.in {
				w.Served(q.master.Addr, code.SendMessage, testcluster.Send(topic, 0), make([]byte, 1+q.padding))
			}
			q.end += w.in
			consumed := min(w.out, q.end-q.offset)
			if consumed > 0 {
				pull := testcluster.Pull(group, topic, 0, q.offset)
				pull.MaxMsgNums = int32(consumed)
				w.Reply(q.master.Addr, code.PullMessage, pull, nil)
				q.offset += consumed
				w.OK(q.master.Addr, code.UpdateConsumerOffset, testcluster.Commit(group, topic, 0, q.offset), nil)
			}
			s.in += float64(w.in)
			s.out += float64(consumed)
			s.lag += float64(q.end - q.offset)
		}
		if w.queues[0].offset == 0 { // The group does not read the topic yet.
			s.lag = 0
		}
		w.seconds = append(w.seconds, s)
		time.Sleep(time.Until(s.at.Add(time.Second)))
	}
}

// pause records that the workload has rested while something else took time.
func (w *workload) pause() {
	for last := w.seconds[len(w.seconds)-1]; time.Since(last.at) > 2*time.Second; {
		last = second{at: last.at.Add(time.Second), lag: last.lag}
		w.seconds = append(w.seconds, last)
	}
}

func (w *workload) masters() (list []adminclient.Broker) {
	for _, q := range w.queues {
		list = append(list, q.master)
	}
	return list
}

// expect compares the consumer group's verdict and lag, and its rates in each queue.
func (w *workload) expect(when, state string, in, out float64) *lag.Group {
	w.T.Helper()
	g := check.Must(lag.Read(w.T.Context(), w.admin, w.masters(), lag.One(group)))[0]
	check.NoError(w.T, g.ReadClients(w.T.Context(), w.admin))
	check.Equal(w.T, fmt.Sprint("the verdict ", when, g.Diagnose()), g.Verdict().State, state)
	check.Equal(w.T, "the lag "+when, float64(g.Lag), w.seconds[len(w.seconds)-1].lag)
	check.Equal(w.T, "a queue without a consumer "+when, g.Orphaned(&g.Queues[0]), state == "No consumer")
	n := float64(len(w.queues))
	if r := g.Rates; r == nil || math.Abs(r.Produced-n*in) > 0.15*n*in || math.Abs(r.Completed-n*out) > 0.15*n*out {
		w.T.Errorf("the rates %s are %+v, want %v and %v in each of %v queues", when, r, in, out, n)
	}
	return g
}

// expectGraphs checks that each point lies among the workload's own figures of the time that the point covers,
// that few are unknown, and that the graphs reach back to a time.
func (w *workload) expectGraphs(when, subject string, since time.Time) {
	w.T.Helper()
	h := Read(w.T.Context(), w.admin, w.masters(), subject)
	if len(h.Times) == 0 || h.Times[0].After(since) {
		w.T.Fatalf("the graphs of %q %s have the times %v, and none by %v", subject, when, h.Times, since)
	}
	unknown := 0
	for i, at := range h.Times {
		reach := 30 * time.Second // A point is the last sample by its time, and that describes the step before it.
		if time.Since(at) > 4*time.Minute || i == 0 {
			reach = 130 * time.Second
		}
		covered := slices.DeleteFunc(slices.Clone(w.seconds), func(s second) bool {
			return s.at.After(at) || s.at.Before(at.Add(-reach))
		})
		began := w.seconds[0].at
		if subject == group { // Nothing is produced for it before it reads the topic.
			began = w.seconds[slices.IndexFunc(w.seconds, func(s second) bool { return s.out > 0 })].at
		}
		if at.Add(-reach).Before(began) {
			covered = append(covered, second{})
		}
		within := func(name string, got float64, of func(second) float64) {
			low, high := math.Inf(1), math.Inf(-1)
			for _, s := range covered {
				low, high = min(low, of(s)), max(high, of(s))
			}
			if got < 0.8*low || got > 1.2*high {
				w.T.Errorf("%s of %q %s is %v at %v ago, want %v to %v",
					name, subject, when, got, time.Since(at), low, high)
			}
		}
		within("in", h.In[i], func(s second) float64 { return s.in })
		within("out", h.Out[i], func(s second) float64 { return s.out })
		within("the lag", h.Lag[i], func(s second) float64 { return s.lag })
		if math.IsNaN(h.In[i] + h.Out[i] + h.Lag[i]) {
			unknown++
		}
	}
	if unknown > 2 { // A new broker group needs two rounds for its first sample.
		w.T.Errorf("the graphs of %q %s have %d unknown points: %v", subject, when, unknown, h.In)
	}
}

func TestFiguresFollowAKnownWorkload(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 2, Keys: testcluster.Keys{
			"minInSyncReplicas": "1", "haFlowControlEnable": "true", "maxHaTransferByteInSecond": "2097152",
			"mappedFileSizeCommitLog": "67108864",
		}})
		w := &workload{Cluster: c, in: 2}
		w.admin = adminclient.New(adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport})
		w.addQueue("broker-a", c.AwaitMaster(""))
		w.run(70)

		w.out = 5
		w.run(22)
		needed, _ := w.expect("of a new group with a backlog", "Catching up", 2, 5).CatchUpTime()
		check.Equal(t, fmt.Sprint("the estimate ", needed, " is near 25 s"), (needed-25*time.Second).Abs() < 5e9, true)
		w.run(95)
		w.expect("after that", "Keeping up", 2, 2)
		w.expectGraphs("at first", "", time.Now().Add(-2*time.Minute))

		added := time.Now()
		b := c.AddBroker(testcluster.Keys{"brokerName": "broker-b", "enableControllerMode": "false"})
		w.addQueue("broker-b", b.Addr)
		w.pause()
		w.run(30)
		w.out = 1
		w.run(70)
		w.expect("with a slow consumer", "Too slow", 2, 1)
		for _, subject := range []string{"", group} {
			w.expectGraphs("after a broker group was added", subject, added.Add(-time.Minute))
		}

		w.out = 0
		w.queues[0].padding = 3 << 20 // Only the copy of more than 32 MiB is slowed down.
		w.run(6)
		w.queues[0].padding = 0
		w.run(59)
		w.expect("without a consumer", "No consumer", 2, 0)
		reset := adminclient.Reset{Group: group, Topic: topic, Timestamp: adminclient.Latest, Force: true}
		check.Must(w.admin.ResetOffsets(t.Context(), w.masters(), reset))
		for _, q := range w.queues {
			misses := check.Must(w.admin.DismissMissed(t.Context(), q.master.Addr, adminext.MissQuery{Group: group}))
			check.Equal(t, "skipped messages", misses[0].Count, q.end-q.offset)
			q.offset = q.end
		}
		w.run(20)
		w.expect("after a reset", "No consumer", 2, 0)
		w.expectGraphs("after a reset", "", added.Add(-time.Minute))

		w.out = 4
		w.failOverToACopy()
		w.expect("after a failover", "Keeping up", 2, 2)
		for _, subject := range []string{"", group} {
			w.expectGraphs("after a failover", subject, time.Now().Add(-time.Minute))
		}
	})
}

// failOverToACopy empties the follower of the first broker group. It lets that copy the log slowly, and take over.
func (w *workload) failOverToACopy() {
	q := w.queues[0]
	old := w.Broker(q.master.Addr)
	follower := w.Brokers[0]
	if follower == old {
		follower = w.Brokers[1]
	}
	w.Crash(follower)
	w.Wipe(follower)
	follower.Conf["syncFromLastFile"] = "true" // Such a replica is ready while it copies.
	w.Restart(follower)
	w.pause()
	w.run(30)
	w.AwaitInSync(2)
	w.pause()
	w.run(60)
	w.Crash(old)
	q.master.Addr = w.AwaitMaster(q.master.Addr)
	w.pause()
	w.run(10)
}
