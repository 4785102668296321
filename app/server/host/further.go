package host

import (
	"cmp"
	"context"
	"os"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
)

// A further host belongs to a broker group that was added to the cluster. It runs no name server and no
// controller, and uses those of the controllerHosts in its file.

// isFurther reports whether the host is a further one.
func (f *File) isFurther() bool { return len(f.ControllerHosts) > 0 }

// quorumHosts returns the hosts of the file that run name servers and controllers.
func (f *File) quorumHosts() []string {
	if f.isFurther() {
		return f.ControllerHosts
	}
	return f.Hosts
}

func (f *File) readControllerHosts() error {
	p := f.own["controllerHosts"]
	f.ControllerHosts = SplitHosts(p.Value)
	if !f.isFurther() {
		return nil
	}
	if err := CheckHosts(f.ControllerHosts); err != nil {
		return p.Errorf("%w", err)
	}
	if len(f.ControllerHosts) == 1 || !f.Replicated() {
		return p.Errorf("a further broker group needs three hosts or more, and so do the controllers")
	}
	for _, h := range f.ControllerHosts {
		if HasHost(f.Hosts, h) {
			return p.Errorf("%s has a broker group already, so it cannot be one of hosts", h)
		}
		if isLoopback(h) != isLoopback(f.Host) {
			return p.Errorf("%s and %s cannot reach each other, because one is a loopback address", h, f.Host)
		}
	}
	if f.value(Broker, "brokerName", "") == "" {
		return p.Errorf("the setting brokerName must name the further broker group")
	}
	return nil
}

// followControllerHosts is followQuorum for a further host.
func (s *Server) followControllerHosts(ctx context.Context) (replaced error) {
	const warning = "cannot update the list of the controllers' hosts; retrying"
	s.poll(ctx, quorumPoll, warning, func(c *adminclient.Client) (bool, error) {
		leader, err := s.findLeader(ctx, c)
		if err != nil {
			return false, err
		}
		if replaced = s.checkPlaceInGroup(ctx, c, leader); replaced != nil {
			return true, nil
		}
		if hosts := s.file.membersOf(leader); hosts != nil {
			return false, s.applyHosts(ctx, c, s.withExcluded(hosts, leader))
		}
		return false, nil
	})
	return replaced
}

// findLeader returns the leader of the controllers. A former one may be cut off, and still answer as such.
func (s *Server) findLeader(ctx context.Context, c *adminclient.Client) (cluster.Controller, error) {
	views := s.surveyQuorum(ctx, c)
	leaders := slices.DeleteFunc(slices.Clone(views), func(v cluster.Controller) bool {
		excludes := func(other cluster.Controller) bool {
			return other.IsLeader && slices.Contains(other.Health.Excluded, v.Addr)
		}
		return !v.IsLeader || slices.ContainsFunc(views, excludes)
	})
	if len(leaders) == 0 {
		return cluster.Controller{}, cluster.ErrNoLeader
	}
	byTerm := func(a, b cluster.Controller) int { return cmp.Compare(a.Health.Term, b.Health.Term) }
	return slices.MaxFunc(leaders, byTerm), nil
}

// checkPlaceInGroup is checkNotReplaced for a further host. Without an answer of the leader, the last one holds.
func (s *Server) checkPlaceInGroup(ctx context.Context, c *adminclient.Client, leader cluster.Controller) error {
	f := s.file
	last, notMember := os.ReadFile(f.memberPath())
	var others []string
	if leader.IsLeader {
		group, _ := c.Replicas(ctx, []string{leader.Addr}, s.broker.BrokerName) // The next poll asks again.
		others = replicaHosts(group)
	}
	switch {
	case slices.Contains(others, adminclient.HostOf(f.Host)):
		_ = f.recordMembership() // The next poll repeats it.
		return nil
	case notMember == nil && len(others) >= len(f.Hosts):
		// Controllers that have lost their data, or were revived, list fewer. They decide whether the broker returns.
		return f.recordReplacement("the hosts of "+s.broker.BrokerName, others)
	}
	return f.replacementIn(last)
}

// replicaHosts returns the sorted hosts of a broker group's replicas.
func replicaHosts(group body.ReplicasInfo) (hosts []string) {
	for _, r := range slices.Concat(group.InSyncReplicas, group.NotInSyncReplicas) {
		hosts = append(hosts, adminclient.HostOf(r.BrokerAddress))
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// renewProxy restarts the proxy of a further host before it loses the last name server that it has started with.
// A restart moves its clients, so one replaced host causes none.
func (s *Server) renewProxy(hosts []string) {
	started := s.proxyHosts.Load()
	if !s.file.isFurther() || started == nil {
		return
	}
	left := slices.DeleteFunc(slices.Clone(*started), func(h string) bool { return !slices.Contains(hosts, h) })
	if len(left) < 2 {
		s.part(Proxy).restart()
	}
}
