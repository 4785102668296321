package status

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func describeHost(s *Status, name string) string {
	for _, h := range s.Hosts {
		if h.Name == name {
			return strings.Join(strings.Fields(fmt.Sprint(h.Health, " ", h.Role, " ", h.FloatingIP,
				map[bool]string{true: "?"}[h.FloatingIPUnknown])), " ")
		}
	}
	return "absent"
}

func TestHostsShowTheirRoleAndTheFloatingIP(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*watched)
		want   map[string]string
	}{
		"healthy": {
			func(*watched) {}, map[string]string{"b1": "up master", "b2": "up replica b1", "c1": "up", "ns": "up"},
		},
		"down": {
			func(w *watched) { w.down = []string{"b1", "c3"} }, map[string]string{"b1": "down ?", "c3": "down"},
		},
		"not ready": {
			func(w *watched) {
				w.info["b3"]["notReady"] = "why"
				w.second.Trouble = "why"
				w.health.NotReady = "why"
			},
			map[string]string{"b3": "degraded replica", "c2": "degraded", "ns": "degraded"},
		},
		"not in sync": {
			func(w *watched) {
				w.set.NotInSyncReplicas = w.set.InSyncReplicas[2:]
				w.set.InSyncReplicas = w.set.InSyncReplicas[:2]
			},
			map[string]string{"b3": "degraded replica"},
		},
		"refused": {
			func(w *watched) { w.refusals = map[code.Request]code.Response{code.GetBrokerConfig: code.NoPermission} },
			map[string]string{"b1": "unknown master", "b2": "unknown replica"},
		},
		"drained": {func(w *watched) { w.config += "drainedHost=b3\n" }, map[string]string{"b3": "drained replica"}},
		"departed": {
			func(w *watched) { w.health.Departed = []routeext.Departure{{Cluster: "C", Name: "h", Addr: "b9:1"}} },
			map[string]string{"b9": "down"},
		},
		"a second address of a name server": {
			func(w *watched) {
				w.health.ID = "one"
				w.config += "namesrvAddr=b1:9876\n"
			},
			map[string]string{"ns": "absent", "b1": "up master"},
		},
		"a silent name server that only brokers name": {
			func(w *watched) {
				w.down = []string{"b1:9876", "old:9876"}
				w.config += "namesrvAddr=ns;b1:9876;old:9876\n"
			},
			map[string]string{"old": "absent", "b1": "unknown master"},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatched()
			floats("false", "true", "false")(w)
			c.change(w)
			s := w.status(t)
			for host, want := range c.want {
				check.Equal(t, name+": "+host, describeHost(s, host), want)
			}
		})
	}
}

func TestAHostIsUpOnlyIfAllItsPartsAre(t *testing.T) {
	for pair, want := range map[[2]Health]Health{
		{HealthUp, HealthUp}: HealthUp, {HealthUp, HealthUnknown}: HealthUnknown,
		{HealthUp, HealthDown}: HealthDegraded, {HealthUnknown, HealthNotReady}: HealthDegraded,
		{HealthDown, HealthUnknown}: HealthDown,
	} {
		check.Equal(t, fmt.Sprint(pair), healthOf([]Part{{Health: pair[0]}, {Health: pair[1]}}), want)
	}
}

func TestAProxyThatDoesNotAnswerIsNotUp(t *testing.T) {
	for proxy, want := range map[ProxyStatus]Health{
		{Answers: true}: HealthUp, {SilentMs: 1}: HealthUp, {Answers: true, NotReady: "why"}: HealthNotReady,
		{Error: "refused"}: HealthUnknown, {SilentMs: 2 * lateAfter.Milliseconds()}: HealthUnknown,
		{Down: true}: HealthDown,
	} {
		check.Equal(t, fmt.Sprintf("%+v", proxy), proxyPart(proxy).Health, want)
	}
}

func TestLostReplicasAreDownAlsoWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched()
		w.registered = map[int64]string{0: "b1"}
		w.down = []string{"b2", "b3", "c1", "c2"}
		w.health.Departed = []routeext.Departure{
			{Cluster: "C", Name: "g", ID: 2, Addr: "b2"}, {Cluster: "C", Name: "g", ID: 3, Addr: "b3"},
		}
		s := w.status(t)
		check.Equal(t, "replicas", len(s.Groups[0].KnownReplicas()), 3)
		check.Equal(t, "hosts", describeHost(s, "b2")+" "+describeHost(s, "b3"), "down down")
	})
}
