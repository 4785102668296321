package mirror

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// stopGroup returns once the name server has dropped the group.
func (s *site) stopGroup(name string) {
	s.stopBroker(name)
	eventually(s.t, "the unregistration", func() bool {
		groups, err := s.lookupGroups(s.t.Context())
		_, listed := groups[name]
		return err == nil && !listed && s.shape()[name] == 0
	})
}

func TestGateFailsWhileASourceGroupIsAway(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"castor", "4.9.7"} {
		t.Run(version, func(t *testing.T) {
			a, b := startSite(t, nil, "broker-a", "broker-b"), startSite(t, nil, "broker-a")
			a.imitate(version)
			a.putTopic(shape{"broker-a": 1}, nil)
			a.fill(1)
			m := a.mirrorTo(b)
			a.awaitLagZero(b)
			a.putTopic(shape{"broker-b": 1}, nil)
			a.fill(1)
			b.contents(3)
			m.stop()
			a.putGroup("G")
			check.NoError(t, a.queue("T", "broker-a", 0).commit(t.Context(), "G", 2))
			a.send(destination{"broker-b", 0}, "not copied", nil)
			a.stopGroup("broker-b")

			m = a.mirrorTo(b) // It must not forget the group.
			a.fill(1)
			b.contents(4)
			m.stop()
			const refusal = "the source's route of T lacks broker-b; bring it back, or give -gone broker-b"
			contains(t, a.command(b, "status"), "T broker-b - - - - - unknown Total lag: unknown, at least 0")
			for _, args := range [][]string{
				{"status"}, {"status", "-gone", "typo"}, {"status", "-wait", "1ms", "-ignore", "all"},
				{"offsets", "-ignore", "all"},
			} {
				contains(t, a.command(b, args...), refusal)
			}
			contains(t, a.command(b, "status", "-wait", "1m", "-gone", "broker-b"), "Total lag: 0 error: <nil>")
			// Nobody knows whether G has consumed the copy from broker-b.
			contains(t, a.command(b, "offsets", "-gone", "broker-b"), "G T broker-a/1 - 0 ")

			a.startBroker("broker-b")
			eventually(t, "the route", func() bool { return len(a.shape()) == 2 })
			contains(t, a.command(b, "status", "-wait", "1ms", "-gone", "broker-b"), "the lag is still 1")
		})
	}
}

func TestRetriesAreUnknownWhileAGroupWithoutTheTopicIsAway(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, nil, "broker-a", "broker-b"), startSite(t, nil, "broker-a")
	a.putTopic(shape{"broker-a": 1}, nil)
	a.fill(1)
	a.mirrorTo(b)
	a.awaitLagZero(b)
	a.putGroup("G")
	check.NoError(t, a.queue("T", "broker-a", 0).commit(t.Context(), "G", 1))
	a.stopGroup("broker-b")
	contains(t, a.command(b, "status"), "error: <nil>")
	for _, args := range [][]string{{"status", "-wait", "1ms"}, {"offsets"}} {
		got := a.command(b, args...)
		contains(t, got, "retries - broker-b unknown")
		contains(t, got, "cannot rule them out")
		contains(t, a.command(b, append(args, "-gone", "broker-b")...), "error: <nil>")
	}
}

func TestOffsetsOnTheWayBackNeedEveryDestination(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, nil, "broker-a"), startSite(t, nil, "b0", "b1")
	a.putTopic(shape{"broker-a": 2}, nil)
	b.putTopic(shape{"b0": 1, "b1": 1}, nil)
	a.fill(1)
	a.mirrorTo(b)
	b.contents(2)
	b.stopGroup("b1")
	contains(t, b.command(a, "offsets"), "the source's route of T lacks b1")
}

func TestGoneNeedsAName(t *testing.T) {
	_, err := parseOptions([]string{"status", "-gone", ","})
	contains(t, err.Error(), "the list is empty")
}

func TestQueuesLeaveARetiredGroupOfTheTarget(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, nil, "broker-a"), startSite(t, nil, "broker-a", "broker-b")
	a.putTopic(shape{"broker-a": 2}, nil)
	a.fill(2)
	a.mirrorTo(b)
	b.contents(4)
	a.awaitLagZero(b)
	b.putTopic(shape{"broker-b": 1}, nil)
	b.stopGroup("broker-a")
	a.fill(1)
	check.NoError(t, b.admin.PutKV(t.Context(), routeext.RetiredNamespace, "broker-a", "DefaultCluster"))
	b.contents(2)
	a.awaitLagZero(b)
	equal(t, 2, len(b.contents(2)[0]))
}
