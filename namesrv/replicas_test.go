package namesrv

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// replicaOf describes a Castor replica, whose address is its broker name and id.
func replicaOf(name string, id int64, master, standbyRoute bool) *Registration {
	r := reg(name, id, fmt.Sprint(name, ":", id), full)
	r.replica.id, r.Version.Counter = id, 1
	if master {
		r.ID = masterID
	}
	if standbyRoute {
		c := r.Topics["T1"]
		c.Attributes = map[string]string{routeext.StandbyAttribute: "true"}
		r.Topics["T1"] = c
	}
	return r
}

// publishList returns the broker names and queue counts that a producer hashes keys over.
func publishList(r *body.TopicRouteData) (list []string) {
	for i, q := range r.QueueDatas {
		if q.Perm&rocketmq.PermWrite != 0 && r.BrokerDatas[i].BrokerAddrs[masterID] != "" {
			list = append(list, fmt.Sprint(q.BrokerName, "*", q.WriteQueueNums))
		}
	}
	return list
}

func TestPublishListIsTheSameWhileAnyReplicaLives(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b, standbyRoute := newBench(t), rapid.Bool().Draw(rt, "standbyRoute")
		want := []string{"a*4", "b*4"}
		if standbyRoute {
			want = []string{"a*4", "a.standby*1", "b*4", "b.standby*1"}
		}
		for range 20 {
			name, id := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "group"), rapid.Int64Range(1, 3).Draw(rt, "id")
			r := replicaOf(name, id, rapid.Bool().Draw(rt, "master"), standbyRoute)
			switch rapid.IntRange(0, 3).Draw(rt, "event") {
			case 2:
				b.disconnect(r.Link)
			case 3:
				b.apply(b.table.Unregister(r.Cluster, r.Name, r.Addr))
			default:
				b.join(r)
			}
			if b.members("a") == nil || b.members("b") == nil {
				continue
			}
			if got := publishList(b.route("T1")); !slices.Equal(got, want) {
				rt.Fatalf("got %v, want %v", got, want)
			}
		}
	})
}

func TestStandbyOfAnEarlierReleaseIsNotListedTwice(t *testing.T) {
	b := newBench(t)
	b.join(reg("a.standby", 0, "a:2"))
	b.join(replicaOf("a", 1, true, true))
	if got := publishList(b.route("T1")); !slices.Equal(got, []string{"a*4", "a.standby*1"}) {
		t.Error(got)
	}
}

func TestLaggingReplicaDoesNotChangeTopics(t *testing.T) {
	b, master, lagging := newBench(t), replicaOf("a", 1, true, false), replicaOf("a", 2, false, false)
	master.Version.Counter, lagging.Topics = 2, topics("T1", "deleted")
	b.join(master)
	b.join(lagging)
	b.disconnect(master.Link)
	b.join(lagging)
	if b.route("deleted") != nil || b.route("T2") == nil {
		t.Error("the replica's topics have replaced the master's")
	}
}

func TestGroupAddressIsInRoutesOnly(t *testing.T) {
	b := newBench(t)
	for _, r := range []*Registration{replicaOf("a", 1, true, false), replicaOf("a", 2, false, false)} {
		r.replica.groupAddr = "lb:1"
		b.join(r)
	}
	want := func(route, listing map[int64]string) {
		t.Helper()
		got := b.route("T1").BrokerDatas[0].BrokerAddrs
		if !maps.Equal(got, route) || !maps.Equal(b.members("a"), listing) {
			t.Errorf("route %v, listing %v", got, b.members("a"))
		}
	}
	want(map[int64]string{0: "lb:1", 1: "a:1", 2: "a:2"}, map[int64]string{0: "a:1", 2: "a:2"})
	b.disconnect("a:1")
	want(map[int64]string{0: "lb:1", 2: "a:2"}, map[int64]string{2: "a:2"})
}

// withField is a registration with one more ext field.
type withField struct {
	*header.RegisterBrokerRequest
	name, value string
}

func (h withField) AppendFields(w *header.Writer) {
	h.RegisterBrokerRequest.AppendFields(w)
	w.String(h.name, h.value)
}

func TestInvalidExtensionsAreRefused(t *testing.T) {
	f := start(t, nil)
	for value, name := range map[string]string{
		"-1": routeext.ReplicaID, "x": routeext.ReplicaID, "-2": routeext.GroupID, "-3": routeext.RefusedFor,
		"host": routeext.GroupAddress, ";": routeext.GroupAddress, "a\n:1": routeext.GroupAddress,
	} {
		h := withField{registerHeader("a", 0, "a:1"), name, value}
		if r := f.call(code.RegisterBroker, h, registerBody("T1", "T2")); codeOf(r.Err()) != code.InvalidParameter {
			t.Errorf("%s=%q: %v", name, value, r.Err())
		}
	}
}

func TestRestartedServerWaitsForAllGroups(t *testing.T) {
	clk := clock.NewManual(time.Unix(1_700_000_000, 0))
	f := startOn(t, Options{Clock: clk}, nil)
	renew := func(name string) {
		h := withField{registerHeader(name, 0, name+":1"), routeext.Renewal, "true"}
		f.ok(code.RegisterBroker, h, registerBody("T1", "T2"))
	}
	renew("a")
	route := make(chan *body.TopicRouteData, 1)
	go func() { route <- f.lookup("T1") }()
	check.Eventually(t, "the lookup waits", func() bool { return f.warmup.lane.Busy() > 0 })
	renew("b")
	clk.BlockUntil(3) // The scan, the departures and the warmup.
	check.Eventually(t, "the lookup is answered", func() bool {
		clk.Advance(warmupTime / 10)
		return !f.warmup.active()
	})
	if got := publishList(<-route); !slices.Equal(got, []string{"a*4", "b*4"}) {
		t.Error(got)
	}
	if renew("c"); len(publishList(f.lookup("T1"))) != 3 {
		t.Error("a later group is missing")
	}
}

func TestMasterOfAnotherGroupIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		held, own uint64
		id        int64
		refused   bool
	}{
		"another group":              {held: 7, own: 8, id: 2, refused: true},
		"the same group":             {held: 7, own: 7, id: 2},
		"the holder has no id":       {own: 8, id: 2},
		"the newcomer has no id":     {held: 7, id: 2},
		"the holder is founded anew": {held: 7, own: 8, id: 1},
	} {
		b, holder, next := newBench(t), replicaOf("a", 1, true, false), replicaOf("a", c.id, true, false)
		holder.replica.groupID, next.replica.groupID = c.held, c.own
		next.Version.StateVersion = holder.Version.StateVersion + 1
		b.join(holder)
		want := next.Addr
		if c.refused {
			want = holder.Addr
		}
		_, _, err := b.register(next)
		fenced := err != nil && codeOf(err) == code.ControllerFencedMasterEpoch
		if got := b.members("a")[masterID]; got != want || fenced != c.refused {
			t.Errorf("%s: the master is %s, want %s; %v", name, got, want, err)
		}
	}
}
