package hostcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// healthy returns a cluster on the hosts a, b and c, whose master is on a.
func healthy() view {
	v := view{&status.Status{
		Quorums: []status.QuorumStatus{{Leader: "a:2"}},
		Groups:  []status.GroupStatus{{Name: "g", ControllerMode: true}},
	}}
	for _, h := range []string{"a", "b", "c"} {
		r := status.ReplicaStatus{Addr: h + ":3", Master: h == "a", InSync: new(true)}
		r.State.IsCastor, r.State.FormatLevel.V = true, int64(format.Oldest)
		r.State.Table, r.State.Config = adminext.StatusTable{"minInSyncReplicas": "2"}, adminext.StatusTable{}
		v.Groups[0].Replicas = append(v.Groups[0].Replicas, r)
		v.NameServers = append(v.NameServers, status.NameServerStatus{Addr: h + ":1"})
		v.Quorums[0].Members = append(v.Quorums[0].Members, status.ControllerStatus{Addr: h + ":2"})
	}
	return v
}

func TestChecksOfAHost(t *testing.T) {
	type replicas = []status.ReplicaStatus
	spare := func(v view) error { return v.checkSpare("b") }
	left := func(v view) error { return v.checkLeft("b") }
	back := func(v view) error { return v.checkBack("b") }
	removable := func(v view) error { return v.checkRemovable("b", "c") }
	withoutController := func(v view) { v.Quorums[0].Members[1].Addr = "d:2" }
	for i, c := range []struct {
		change func(view, replicas)
		check  func(view) error
		want   string
	}{
		{func(_ view, r replicas) { r[0].State.FormatLevel.V-- }, spare, "stop all servers"},
		{func(view, replicas) {}, spare, "<nil>"},
		{func(_ view, r replicas) { r[0].Refused, r[0].Error = true, "denied" }, view.checkAdmitted, "<nil>"},
		{func(_ view, r replicas) {
			r[0].Error, r[1].Error, r[2].Error, r[1].Refused = "down", "denied", "down", true
		}, view.checkAdmitted, "b:3 refuses this user: denied"},
		{func(_ view, r replicas) { r[1].Error = "down" }, spare, "<nil>"},
		{func(_ view, r replicas) { r[0].State.Config[drainedKey] = "B" }, spare, "<nil>"},
		{func(_ view, r replicas) { r[0].State.Config[drainedKey] = "c" }, spare, "c is drained already"},
		{func(_ view, r replicas) { r[2].Error = "down" }, spare, "would have 1 healthy"},
		{func(_ view, r replicas) { r[2].Unhealthy = "full" }, spare, "would have 1 healthy"},
		{func(_ view, r replicas) { r[2].InSync = new(false) }, spare, "would have 1 healthy"},
		{func(_ view, r replicas) { r[2].InSync = nil }, spare, "would have 1 healthy"},
		{func(_ view, r replicas) { r[0].Master = false }, spare, "no master"},
		{func(_ view, r replicas) { r[0].State.IsCastor = false }, spare, "runs Apache RocketMQ"},
		{func(_ view, r replicas) { r[0].State.Config["minInSyncZones"], r[1].Zone = "2", "x" }, spare, "fewer zones"},
		{func(v view, _ replicas) { v.Groups[0].ControllerMode = false }, spare, "no controllers"},
		{func(v view, _ replicas) { v.Quorums[0].Members[2].Error = "down" }, spare, "no majority"},
		{func(v view, _ replicas) { v.Quorums[0].Members[2].Trouble = "hangs" }, spare, "no majority"},
		{func(v view, _ replicas) { v.NameServers = v.NameServers[1:2] }, spare, "name servers"},
		{func(view, replicas) {}, func(v view) error { return v.checkKnown("d") }, "its hosts are a, b, c"},
		{func(view, replicas) {}, func(v view) error { return v.checkLeft("a") }, "no master on another host"},
		{func(_ view, r replicas) { r[0].State.Config[drainedKey] = "b" }, left, "<nil>"},
		{func(_ view, r replicas) { r[0].State.Config[drainedKey] = "c" }, left, "does not have b as its drained"},
		{func(view, replicas) {}, back, "<nil>"},
		{func(v view, _ replicas) { v.NameServers[1].Error = "down" }, back, "name server b:1"},
		{func(v view, _ replicas) { v.Quorums[0].Members[1].Error = "down" }, back, "controller b:2"},
		{func(_ view, r replicas) { r[1].InSync = new(false) }, back, "no replica in sync on b"},
		{func(_ view, r replicas) { r[1].InSync = new(false) }, removable, "on c has not yet taken the place"},
		{func(v view, _ replicas) { v.Quorums[0].Error = "refused" }, removable, "listed the replicas: refused"},
		{func(v view, _ replicas) { withoutController(v) }, removable, "still be in the SyncStateSet"},
		{func(v view, r replicas) { withoutController(v); r[1].InSync = new(false) }, removable, "<nil>"},
		{func(v view, r replicas) {
			withoutController(v)
			r[1].InSync, r[2].Error = new(false), "down"
		}, removable, "in sync on c"},
	} {
		v := healthy()
		c.change(v, v.Groups[0].Replicas)
		if got := fmt.Sprint(c.check(v)); !strings.Contains(got, c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

func TestADrainedAddressIsFoundWithAndWithoutBrackets(t *testing.T) {
	for _, spellings := range [][2]string{{"[fd00::1]", "fd00::1"}, {"fd00::1", "[fd00::1]"}} {
		v := healthy()
		v.Groups[0].Replicas[0].State.Config[drainedKey] = spellings[0]
		if err := v.checkSpare(spellings[1]); err != nil || len(v.drainedGroups(spellings[1])) != 1 {
			t.Errorf("%v is not one host: %v", spellings, err)
		}
	}
}

func TestAHostOfTheClusterReplacesNoOther(t *testing.T) {
	err := new(tool).replaceController(t.Context(), healthy().Quorums[0], "a", "b")
	if err == nil || !strings.Contains(err.Error(), "a host of the cluster already") {
		t.Error(err)
	}
}
