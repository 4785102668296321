package status

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestStatusSpeaksForAllReplicas(t *testing.T) {
	replica := func(addr, flush string) ReplicaStatus {
		r := ReplicaStatus{Addr: addr, Master: addr == "m", InSync: new(true)}
		r.State.IsCastor, r.State.Config = true, adminext.StatusTable{"flushDiskType": flush, "listenPort": addr}
		return r
	}
	const onDisk = "all 2 replicas in sync have the message, on disk; it survives"
	g := GroupStatus{Name: "a", Guarantee: onDisk}
	g.Replicas = []ReplicaStatus{replica("m", "SYNC_FLUSH"), replica("r", "SYNC_FLUSH")}
	check.Equal(t, "guarantee", g.guaranteeOfAll(), onDisk)
	check.Equal(t, "notes", len(g.differingReplicas())+len(g.protectionProblems()), 0)

	g.Replicas[1] = replica("r", "ASYNC_FLUSH")
	check.Equal(t, "guarantee", g.guaranteeOfAll(),
		"all 2 replicas in sync have the message, synced by the master, but perhaps only in memory on r; it survives")
	check.Equal(t, "differences", strings.Join(g.differingReplicas(), "\n"),
		`flushDiskType differs within a: "ASYNC_FLUSH" on r; "SYNC_FLUSH" on m`)

	g.Replicas[1].InSync, g.Replicas[1].State.WeakProtection = new(false), "weak"
	check.Equal(t, "guarantee without that replica", g.guaranteeOfAll(), onDisk)
	check.Equal(t, "problem", g.protectionProblems()[0].Text, "r of a: weak")
}
