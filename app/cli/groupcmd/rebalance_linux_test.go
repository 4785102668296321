package groupcmd

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// crowded is three groups on three hosts, whose masters are all on the first.
type crowded struct {
	*testcluster.Cluster
	masters []string
}

func startCrowded(t *testing.T, keysOfFirst testcluster.Keys) *crowded {
	c := &crowded{Cluster: testcluster.Start(t, testcluster.Options{Controllers: 1, Keys: testcluster.Keys{
		"minInSyncReplicas": "1", "messageIndexEnable": "false",
	}})}
	client := adminclient.New(adminclient.Config{Transport: c.Transport, Timeout: check.Timeout})
	for host := 1; host <= 3; host++ {
		for group := range 3 {
			ip := fmt.Sprint("127.0.0.", host)
			keys := testcluster.Keys{"brokerName": fmt.Sprint("g", group), "brokerIP1": ip}
			if host+group == 1 {
				keys = testcluster.Merge(keys, keysOfFirst)
			}
			keys["brokerIP2"], keys["bindAddress"] = ip, ip
			if b := c.AddBroker(keys); host == 1 {
				c.masters = append(c.masters, b.Addr)
			}
		}
		check.Eventually(t, "the replicas are in sync", func() bool {
			sets, err := client.SyncStateSets(t.Context(), c.Controllers, []string{"g0", "g1", "g2"})
			return err == nil && len(sets.ReplicasInfoTable) == 3 && !slices.ContainsFunc(
				slices.Collect(maps.Values(sets.ReplicasInfoTable)),
				func(g body.ReplicasInfo) bool { return len(g.InSyncReplicas) != host })
		})
	}
	return c
}

func (c *crowded) rebalance(args ...string) string {
	var out bytes.Buffer
	env := cli.Env{Getenv: os.Getenv, Stdout: &out, Stderr: &out, Net: c.Net}
	check.NoError(c.T, runGroup(c.T.Context(), env, append([]string{"rebalance", "-n", c.Names}, args...)))
	return out.String()
}

// produce sends numbers to each group's first master, without retries. The result stops the producers,
// and checks that every number is stored once and in order.
func (c *crowded) produce() (finish func()) {
	ctx, stop := context.WithCancel(c.T.Context())
	var producers sync.WaitGroup
	sent := make([]int, len(c.masters))
	for i, addr := range c.masters {
		c.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic("T", 1), nil)
		producers.Go(func() {
			for ; ctx.Err() == nil; sent[i]++ {
				r, err := c.Call(addr, code.SendMessage, testcluster.Send("T", 0), fmt.Append(nil, sent[i]))
				if err != nil || r.Err() != nil {
					c.T.Errorf("send %d to %s: %v, %v", sent[i], addr, err, r)
					return
				}
				// Without a pause, each second of virtual time would cost thousands of sends.
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	c.T.Cleanup(producers.Wait)
	return func() {
		stop()
		producers.Wait()
		for i, addr := range c.masters {
			for next := 0; next < sent[i]; {
				h := testcluster.Pull("G", "T", 0, int64(next))
				var texts []string
				check.Eventually(c.T, "a message", func() bool {
					texts = testcluster.Texts(c.T, c.Reply(addr, code.PullMessage, h, nil))
					return len(texts) > 0
				})
				for _, text := range texts {
					check.Equal(c.T, "message", text, fmt.Sprint(next))
					next++
				}
			}
		}
	}
}

const even = "masters on 127.0.0.1: 1\nmasters on 127.0.0.2: 1\nmasters on 127.0.0.3: 1\n"

func TestRebalanceSpreadsMastersAndHeedsAPriority(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startCrowded(t, testcluster.Keys{"brokerElectionPriority": "1"})
		finish := c.produce()
		const moves = "$ the master of g1 from 127.0.0.1 to 127.0.0.2\n$ the master of g2 from 127.0.0.1 to 127.0.0.3\n"
		want := "masters on 127.0.0.1: 3\nmasters on 127.0.0.2: 0\nmasters on 127.0.0.3: 0\n" +
			"g0 cannot move: brokerElectionPriority chooses its master\n" + strings.ReplaceAll(moves, "$", "would move")
		check.Eventually(t, "the dry run prints\n"+want, func() bool { return c.rebalance("-dry-run") == want })
		check.Equal(t, "output", c.rebalance("-pause", "0"), strings.ReplaceAll(moves, "$", "moved")+even)
		check.Equal(t, "a second run", c.rebalance(), even)
		finish()
		client := adminclient.New(adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport})
		check.Until(t, "the history has both switches", func() (any, bool) {
			text := check.Must(client.History(t.Context(), adminext.HistoryQuery{Limit: 100})).Text(time.UTC)
			return text, strings.Count(text, "(REBALANCE_MASTERS)\n    master: replica") == 2
		})

		// The second host loses its master, and so gets the one that stops next.
		c.Shutdown(c.Brokers[4])
		c.Shutdown(c.Brokers[8])
		check.Eventually(t, "g2 has moved to the second host", func() bool {
			return strings.Contains(c.rebalance("-dry-run"), "masters on 127.0.0.2: 1\n")
		})
	})
}

func TestControllersSpreadMastersOnceTheyAreToldTo(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := startCrowded(t, nil)
		finish := c.produce()
		c.OK(c.Controllers[0], code.UpdateControllerConfig, nil,
			[]byte("enableMasterRebalance=true\nmasterRebalanceInterval=250"))
		check.Eventually(t, "the masters are even", func() bool { return c.rebalance("-dry-run") == even })
		finish()

		// A replica that has lost the role, for whatever reason, does not get it back at once.
		c.OK(c.Controllers[0], code.UpdateControllerConfig, nil, []byte("enableMasterRebalance=false"))
		c.OK(c.Controllers[0], code.ControllerElectMaster, &header.ElectMasterRequest{
			ClusterName: "DefaultCluster", BrokerName: "g0", BrokerID: 1, DesignateElect: true,
		}, nil)
		check.Eventually(t, "another group would fill the second host", func() bool {
			return strings.Contains(c.rebalance("-dry-run"), "would move the master of g2 from 127.0.0.1 to 127.0.0.2")
		})
	})
}

func TestRebalanceNeedsControllers(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Brokers: 1})
		for flag, want := range map[string]string{"-dry-run": "no broker with controllers", "-pause=-1s": "negative"} {
			env := cli.Env{Getenv: os.Getenv, Net: c.Net}
			err := runGroup(t.Context(), env, []string{"rebalance", "-n", c.Names, flag})
			check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), want), true)
		}
	})
}
