package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestTwoQuorumsOfOneNameNeverMerge(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all := quorum(t, 3, nil)
		time.Sleep(time.Second)
		var files []conf.Controller
		for _, f := range all {
			check.Equal(t, "conflicts after a first start", len(f.conflicts.List()), 0)
			files = append(files, *f.cfg.Load())
			check.NoError(t, f.stop())
		}
		var empty []*fixture
		for _, cfg := range files[:2] {
			cfg.ControllerStorePath = t.TempDir()
			empty = append(empty, start(t, &cfg))
		}
		second := leaderOf(t, empty)
		term := second.Status().Term
		intact := start(t, &files[2])
		time.Sleep(5 * time.Second)
		health := intact.health(intact.node.current())
		check.Equal(t, "the intact one follows", intact.Status().Leader.ID, "")
		check.Equal(t, "it says why", strings.Contains(health.Trouble, "another quorum") && health.Term == 0, true)
		check.Equal(t, "the term of the others", second.Status().Term, term)
		second.mu.Lock()
		waiting := second.tallyLocked(&Group{Name: "a"}, time.Now()).explain()
		second.mu.Unlock()
		check.Equal(t, "they found no group", strings.Contains(waiting, intact.addr), true)

		back := []*fixture{intact}
		for i, f := range empty {
			check.NoError(t, f.stop())
			back = append(back, start(t, &files[i]))
		}
		check.Equal(t, "the first quorum resumes", leaderOf(t, back).store.cluster.Load(), all[0].store.cluster.Load())
		check.Equal(t, "where the second was", fmt.Sprint(intact.conflicts.List()[0].Other.Addrs),
			fmt.Sprint([]string{empty[0].addr, empty[1].addr}))
	})
}

func TestRefusalNamesTheIDOfAKnownStore(t *testing.T) {
	t.Parallel()
	lead := alone(t, nil, withoutNotices)
	fields := func(store string) map[string]string {
		return map[string]string{fieldIncarnation: "4294967303", fieldLevel: "8", election.FieldStore: store}
	}
	one, two := startBroker(t), startBroker(t)
	two.join(lead, nil) // It keeps the group at a level at which the next one can join.
	one.join(lead, fields("11"))
	check.NoError(t, two.call(lead, code.ControllerRegisterBroker, plus{&header.RegisterBrokerToControllerRequest{
		ClusterName: two.cluster, BrokerName: two.name, BrokerID: two.id, BrokerAddress: two.addr,
	}, fields("12")}, nil).Err())

	for _, id := range []int64{two.id, 9} {
		h := &header.RegisterBrokerToControllerRequest{
			ClusterName: one.cluster, BrokerName: one.name, BrokerID: id, BrokerAddress: "elsewhere",
		}
		own, _ := one.call(lead, code.ControllerRegisterBroker, plus{h, fields("11")}, nil).Ext(election.FieldReplica)
		check.Equal(t, fmt.Sprint("under the id ", id), own, fmt.Sprint(one.id))
	}
}

func TestFounderGivesUpItsID(t *testing.T) {
	for name, c := range map[string]struct {
		other   greeting
		id      uint64
		rejoins bool
	}{
		"for a lower one":              {greeting{Cluster: 4, Stage: identity.Drawn, Standing: Expected}, 4, false},
		"not for a higher one":         {greeting{Cluster: 6, Stage: identity.Drawn, Standing: Expected}, 5, false},
		"for that of a leader":         {greeting{Cluster: 6, Standing: Expected}, 6, false},
		"and its log, if it has voted": {greeting{Cluster: 6, Standing: Voter}, 5, true},
	} {
		n := founder(t, 3)
		check.NoError(t, n.Store.setOwner(5, n.id))
		n.meet(n.Peers[1], c.other)
		check.Equal(t, name, fmt.Sprint(n.Store.cluster.Load(), n.outdated != nil), fmt.Sprint(c.id, c.rejoins))
	}
}
