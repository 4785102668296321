package controller

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestARevivalKnowsOfAReplicaThatHasRestarted(t *testing.T) {
	life := func(starts int64) string { return fmt.Sprint(starts << 32) }
	all := quorum(t, 3, nil)
	survivor := leaderOf(t, all)
	check.Eventually(t, "the level rises", func() bool { return survivor.Status().Level >= format.Oldest })
	b := startBroker(t)
	b.join(survivor, map[string]string{fieldZone: "b", fieldLevel: "8", fieldIncarnation: life(5)})
	lost := slices.DeleteFunc(all, func(f *fixture) bool { return f == survivor })
	check.NoError(t, errors.Join(lost[0].stop(), lost[1].stop(), survivor.stop()))
	survivor = start(t, survivor.cfg.Load())

	risksAfter := func(addr string, fields map[string]string) string {
		h := &header.BrokerHeartbeatRequest{
			ClusterName: b.cluster, BrokerName: b.name, BrokerAddr: addr, BrokerID: header.Some(b.id),
		}
		answer := b.call(survivor, code.BrokerHeartbeat, plus{h, fields}, nil)
		check.Equal(t, "the heartbeat", code.Response(answer.Code), code.ControllerBrokerNeedToBeRegistered)
		risks := survivor.call(code.ReviveSite, nil, []byte(`{"assess":"B","acceptLoss":true}`))
		return string(risks.Body) + string(risks.Remark)
	}
	restarted := map[string]string{fieldIncarnation: life(6)}
	check.Eventually(t, "a copy elsewhere does not count", func() bool {
		return strings.Contains(risksAfter("127.0.0.1:1", restarted), "sends no heartbeats")
	})
	for name, fields := range map[string]map[string]string{
		"a torn log":  {fieldIncarnation: life(6), fieldTorn: "true"},
		"an old copy": {fieldIncarnation: life(4)},
	} {
		check.Equal(t, name, risksAfter(b.addr, fields), "replica 1 of broker-a may have lost the end of its log")
	}
	check.Equal(t, "an intact log", risksAfter(b.addr, restarted), "")
	check.Equal(t, "it is alive for an election", len(survivor.liveVitals(survivor.groupOf(testGroup))), 0)
	check.Equal(t, "the members after the assessments", len(survivor.Status().Members), 3)
	survivor.ok(code.ReviveSite, nil, []byte(`{"zone":"b"}`))
}
