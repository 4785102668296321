package status

import (
	"fmt"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// drained returns a cluster whose host b3 is drained. It has a replica, a name server and a proxy there.
func drained() *watched {
	w := newWatched()
	w.config += "minInSyncReplicas=2\ndrainedHost=B3\n"
	w.hears("b1", adminext.ProcessReport{Kind: "proxy", Instance: "b3:8081", AgeMs: 61_000})
	return w
}

func (w *watched) stopsB3() {
	w.down = append(w.down, "b3", "b3:9876")
	delete(w.registered, 3)
	w.leavesSet(false)
}

func (w *watched) statusOfTwo(t *testing.T) *Status {
	c := newClient(w, "ns", "b3:9876")
	return check.Must(Read(t.Context(), c, Options{}))
}

func TestDrainedHostIsNoAlarm(t *testing.T) {
	const note = "[b3 is drained, and its servers raise no alerts"
	const end = "; start it if it is stopped, and `castor host resume b3` ends the drain]"
	w := drained()
	w.info["b3"]["notReady"] = "why"
	w.says("b3", adminext.LogDamaged, "", "", 1)
	w.says("b1", adminext.ReplicaSlow, "", "3", 1)
	s := w.statusOfTwo(t)
	check.Equal(t, "running", fmt.Sprint(s.AllWell(), s.Groups[0].CanFailOver, s.DrainNotes()), "true true "+note+end)

	w.stopsB3()
	s = w.statusOfTwo(t)
	check.Equal(t, "stopped", fmt.Sprint(s.AllWell(), s.Groups[0].CanFailOver, s.DrainNotes()),
		"true false "+note+"; g cannot fail over until it is back"+end)
	check.Equal(t, "the advice", s.Groups[0].Replicas[2].RemoveCommand, "")

	w = newWatched()
	w.config, w.down = w.config+"drainedHost=c3\n", []string{"c3"}
	check.Equal(t, "with its controller stopped", w.status(t).AllWell(), true)
}

func TestDrainedHostHidesNoOtherFault(t *testing.T) {
	for name, c := range map[string]scenario{
		"another replica": {func(w *watched) { w.down = append(w.down, "b2") }, "ProcessDown b2", true},
		"another replica, with a minimum of one": {func(w *watched) {
			w.down, w.info["b1"]["minInSyncReplicas"] = append(w.down, "b2"), "1"
		}, "ProcessDown b2", true},
		"a minimum of all": {func(w *watched) { w.info["b1"]["minInSyncReplicas"] = "3" }, "", true},
		"the master": {
			func(w *watched) { w.down = append(w.down, "b1") }, "GroupRefusesSends g; ProcessDown b1", true,
		},
		"a controller": {func(w *watched) { w.down = append(w.down, "c2") }, "ProcessDown c2", false},
		"a slow replica": {
			func(w *watched) { w.says("b1", adminext.ReplicaSlow, "", "2", 1) }, "ReplicaSlow g|2", false,
		},
	} {
		w := drained()
		w.stopsB3()
		c.change(w)
		if s := w.statusOfTwo(t); brief(s) != c.want || s.Healthy == c.fails {
			t.Errorf("%s: alerts %q, problems %q", name, brief(s), s.Problems)
		}
	}
	w := newWatched()
	w.config += "drainedHost=b1\n"
	w.says("b1", adminext.LogDamaged, "", "", 1)
	check.Equal(t, "a master on the drained host", brief(w.status(t)), "LogDamaged b1")
}

func TestOnlyTheMasterSaysWhichHostIsDrained(t *testing.T) {
	report := func(active bool, host string) *brokerReport {
		b := &brokerReport{}
		b.Active, b.Config = active, map[string]string{"drainedHost": host}
		return b
	}
	s := &survey{brokers: []*brokerReport{report(false, "[FD00::3]"), report(true, "")}}
	s.findDrainedHosts()
	check.Equal(t, "with a master", s.isDrained("[fd00::3]:10911"), false)
	s.brokers = slices.Delete(s.brokers, 1, 2)
	s.findDrainedHosts()
	check.Equal(t, "without one", s.isDrained("[fd00::3]:10911"), true)
}
