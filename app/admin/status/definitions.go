package status

import (
	"context"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
)

// dropRetiredGroups leaves out the retired groups that only controllers and other groups still name.
func dropRetiredGroups(ctx context.Context, c *adminclient.Client, s *survey) {
	retired, _ := c.KVTable(ctx, routeext.RetiredNamespace) // Without an answer, none counts as retired.
	maps.DeleteFunc(retired, func(name, _ string) bool { return s.hasGroup(name) })
	s.retired = retired
	for _, q := range s.quorums {
		maps.DeleteFunc(q.groups, func(name string, g body.ReplicasInfo) bool {
			_, isRetired := retired[name]
			return isRetired && !slices.ContainsFunc(slices.Concat(g.InSyncReplicas, g.NotInSyncReplicas),
				func(r body.ReplicaIdentity) bool { return r.Alive })
		})
	}
}

func (s *survey) hasGroup(name string) bool {
	return slices.ContainsFunc(s.brokers, func(b *brokerReport) bool { return b.Name == name })
}

// assessDefinitions adds what the masters report on sharing definitions.
func (s *survey) assessDefinitions(st *Status, f *findings) {
	for i := range st.Groups {
		g := &st.Groups[i]
		master := g.master()
		at := slices.IndexFunc(s.brokers, func(b *brokerReport) bool { return master != nil && b.Addr == master.Addr })
		if at < 0 {
			continue
		}
		b := s.brokers[at]
		several := slices.ContainsFunc(st.Groups, func(o GroupStatus) bool {
			mayShareCluster := o.Cluster == g.Cluster || o.Cluster == ""
			return o.Name != g.Name && mayShareCluster
		})
		if b.reconciliation == nil {
			if b.reconciliationErr != nil && several {
				f.unchecked = append(f.unchecked,
					reasonf("the definitions of %s: %v", g.Name, reasonOf(b.reconciliationErr)))
			}
			continue
		}
		if several {
			g.DefinitionsNotShared = b.reconciliation.Off
		}
		for _, conflict := range b.reconciliation.Conflicts {
			st.Problems = append(st.Problems,
				reasonf("%s has not applied a definition: %v", g.Name, Reason{Text: conflict}))
		}
		for _, peer := range b.reconciliation.Peers {
			if _, retired := s.retired[peer.Name]; peer.Member && !retired {
				g.Siblings = append(g.Siblings, peer.Name)
			}
		}
		s.assessPeers(st, b)
	}
}

// assessPeers reports the groups with which a master cannot reconcile, unless they are reported as down.
func (s *survey) assessPeers(st *Status, b *brokerReport) {
	for _, peer := range b.reconciliation.Peers {
		i := slices.IndexFunc(st.Groups, func(g GroupStatus) bool { return g.Name == peer.Name })
		_, retired := s.retired[peer.Name]
		switch {
		case retired, i >= 0 && st.Groups[i].master() == nil, i < 0 && slices.Contains(st.departed, peer.Name):
		case i < 0 && peer.Member:
			st.departed = append(st.departed, peer.Name)
			st.Problems = append(st.Problems, reasonf("%s belongs to the cluster, but no name server knows it; "+
				"if it is gone for good, run `%v`", peer.Name,
				cmdline.Build("castor admin deleteKvConfig -s %s -k %s", routeext.DepartedNamespace, peer.Name)))
		case slices.Contains(b.reconciliation.Foreign, peer.Name): // An alert reports it.
		case peer.Problem != "":
			st.Problems = append(st.Problems,
				reasonf("%s cannot share definitions with %s: %v", b.Name, peer.Name, Reason{Text: peer.Problem}))
		}
	}
}
