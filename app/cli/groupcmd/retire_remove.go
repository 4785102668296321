package groupcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/cli/hostcmd"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// clockMargin allows for a clock of the command that is behind those of the brokers.
const clockMargin = time.Hour

// leavingGroup is a group whose replicas have all shown that it owes nothing. It is stored in
// routeext.LeavingNamespace before the first of them stops, and deleted as the last step.
type leavingGroup struct {
	Cluster     string   `json:"cluster"`
	Controllers []string `json:"controllers"`
}

// awaitReplicas waits until every replica has the end of the retirement in its log. One that lacks it
// could return later, and deliver its timers again. The result is nil if the group owes something again.
func (r *retirement) awaitReplicas(ctx context.Context) (group *leavingGroup, _ error) {
	err := r.await(ctx, func() error {
		master, err := r.runner().MasterOf(ctx, r.name)
		if err != nil {
			return err
		}
		g := &leavingGroup{Cluster: r.plan.cluster}
		g.Controllers, err = r.client.ControllersOf(ctx, master)
		if err != nil {
			return err
		}
		replicas, err := r.replicas(ctx, g)
		if err != nil {
			return err
		}
		for _, addr := range append([]string{master}, slices.Sorted(maps.Keys(replicas))...) {
			report, err := r.client.Retirement(ctx, addr)
			switch {
			case err != nil && len(g.Controllers) > 0:
				clean := cmdline.Build("mqadmin cleanBrokerMetadata -a %s -c %s -bn %s -b %d",
					g.Controllers[0], g.Cluster, r.name, replicas[addr])
				return fmt.Errorf("replica %d does not answer (%w); start it, or if it is gone for good, run %v",
					replicas[addr], err, clean)
			case err != nil:
				return err
			case addr == master && report.Retirement.Stage != adminext.Hidden:
				return handover.ErrChanged
			case addr == master && len(report.Owed()) > 0:
				return nil
			case report.Retirement.Stage == adminext.Hidden && len(report.Owed()) > 0:
				return fmt.Errorf(
					"the broker group's removal waits: the replica at %s has yet to deliver or hand over %s",
					addr, summarize(report.Owed()))
			case report.Retirement.Stage != adminext.Hidden || !report.Exact:
				return fmt.Errorf("the broker group's removal waits: the CommitLog of the replica at %s is behind, "+
					"or still grows", addr)
			}
		}
		group = g
		return nil
	})
	return group, err
}

// replicas returns the ids, by address, of the brokers that the name servers or the controllers know.
func (r *retirement) replicas(ctx context.Context, g *leavingGroup) (map[string]int64, error) {
	members, err := r.client.Members(ctx, g.Cluster, r.name)
	ids := map[string]int64{}
	for id, addr := range members {
		ids[addr] = id
	}
	if err != nil || len(g.Controllers) == 0 {
		return ids, err
	}
	sets, err := r.client.SyncStateSets(ctx, g.Controllers, []string{r.name})
	if err != nil {
		return nil, err
	}
	set, known := sets.ReplicasInfoTable[r.name]
	if known { // The name servers may show a groupAddress, and lack a replica that is down.
		clear(ids)
	}
	for _, replica := range slices.Concat(set.InSyncReplicas, set.NotInSyncReplicas) {
		ids[replica.BrokerAddress] = replica.BrokerID
	}
	return ids, nil
}

// resumeRemoval finishes a run that was interrupted while the brokers left. It reports whether there
// is nothing else to do.
func (r *retirement) resumeRemoval(ctx context.Context) (over bool, _ error) {
	leaving, err := r.client.KVTable(ctx, routeext.LeavingNamespace)
	if err != nil {
		return false, err
	}
	text, interrupted := leaving[r.name]
	if !interrupted {
		return r.retiredAlready(ctx)
	}
	var g leavingGroup
	if err := json.Unmarshal([]byte(text), &g); err != nil {
		return false, fmt.Errorf("cannot resume the removal of the broker group: "+
			"the name servers' key %q in %s is damaged: %w",
			r.name, routeext.LeavingNamespace, err)
	}
	r.printf("%s has nothing left to deliver, and its brokers are leaving.\n", r.name)
	switch {
	case r.cancel:
		return true, errors.New("it is too late to cancel the retirement; run the command without -cancel")
	case r.dryRun:
		r.printf("This was a dry run.\n")
		return true, nil
	}
	return true, r.remove(ctx, &g)
}

func (r *retirement) retiredAlready(ctx context.Context) (bool, error) {
	retired, err := r.client.KVTable(ctx, routeext.RetiredNamespace)
	if _, ok := retired[r.name]; !ok || r.cancel {
		return false, err
	}
	masters, err := r.client.Masters(ctx)
	if _, runs := masters[r.name]; runs || err != nil {
		return false, err
	}
	r.printf("%s is retired.\n", r.name)
	return true, r.leaveFolder()
}

// leaveFolder takes the group's hosts out of the folder of castor init, if the tool has the profile in it.
func (r *retirement) leaveFolder() error {
	if r.profile == "" || r.dryRun {
		return nil
	}
	hosts, err := hostcmd.RemoveGroup(r.profile, r.client.NameServers, r.name)
	if err != nil {
		return fmt.Errorf("take the hosts of %s out of the cluster's folder: %w; run the command again", r.name, err)
	}
	if len(hosts) > 0 {
		r.printf("The folder %s no longer has the hosts %s. Disable castor on them.\n",
			filepath.Dir(r.profile), strings.Join(hosts, ", "))
	}
	return nil
}

// noteTimers tells a later group of this name that it may get recalls of timers that are elsewhere.
func (r *retirement) noteTimers(ctx context.Context) error {
	untilMs := r.client.Clock.NowMs() + r.plan.maxDelayMs + clockMargin.Milliseconds()
	return r.await(ctx, func() error {
		return r.client.PutKV(ctx, routeext.HandedTimersNamespace, r.name, fmt.Sprint(untilMs))
	})
}

// remove stops the brokers, and then makes the controllers and the name servers forget the group.
func (r *retirement) remove(ctx context.Context, g *leavingGroup) error {
	text, err := json.Marshal(g)
	if err != nil {
		return err
	}
	for _, step := range []func() error{
		func() error { return r.client.PutKV(ctx, routeext.LeavingNamespace, r.name, string(text)) },
		func() error { return r.stopBrokers(ctx, g) },
		func() error { return r.cleanControllers(ctx, g) },
		func() error { return r.endDrain(ctx) },
		func() error { return r.client.PutKV(ctx, routeext.RetiredNamespace, r.name, g.Cluster) },
		func() error { return r.forget(ctx, g) },
		func() error { return r.client.DeleteKV(ctx, routeext.LeavingNamespace, r.name) },
	} {
		if err := r.await(ctx, step); err != nil {
			return err
		}
	}
	r.printf("%s is retired. Its brokers have stopped. No other broker group has its old messages.\n", r.name)
	return r.leaveFolder()
}

// forget removes the group from the list that the remaining groups keep.
func (r *retirement) forget(ctx context.Context, g *leavingGroup) error {
	brokers, err := r.client.Brokers(ctx, g.Cluster)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(adminclient.WithoutStandbys(brokers),
		func(b adminclient.Broker) bool { return b.Name == r.name })
	return adminclient.ForEachMaster(others, func(b adminclient.Broker) error {
		return r.client.ForgetBrokerGroup(ctx, b.Addr, r.name)
	})
}

// stopBrokers fails while a name server lists a broker of the group. One that does not answer has
// stopped already, or has crashed.
func (r *retirement) stopBrokers(ctx context.Context, g *leavingGroup) error {
	replicas, err := r.replicas(ctx, g)
	if err != nil {
		return err
	}
	for _, addr := range slices.Sorted(maps.Keys(replicas)) {
		switch err := r.client.LeaveCluster(ctx, addr); adminclient.Code(err) {
		case code.IllegalOperation: // It is a later group of the same name, or it owes something again.
			return errors.Join(fmt.Errorf("%w: %w", handover.ErrChanged, err),
				r.client.DeleteKV(ctx, routeext.LeavingNamespace, r.name))
		case code.NoPermission:
			return err
		}
	}
	members, err := r.client.Members(ctx, g.Cluster, r.name)
	if err == nil && len(members) > 0 {
		err = fmt.Errorf("the broker group cannot be removed while the name servers still list %q as its brokers",
			slices.Sorted(maps.Values(members)))
	}
	return err
}

// cleanControllers is refused by them while they hear a replica.
func (r *retirement) cleanControllers(ctx context.Context, g *leavingGroup) error {
	if len(g.Controllers) == 0 {
		return nil
	}
	sets, err := r.client.SyncStateSets(ctx, g.Controllers, []string{r.name})
	if err != nil || len(sets.ReplicasInfoTable) == 0 {
		return err
	}
	if err := r.stopBrokers(ctx, g); err != nil { // One that had crashed may be back.
		return err
	}
	h := header.CleanControllerBrokerDataRequest{ClusterName: g.Cluster, BrokerName: r.name}
	return r.client.CleanBrokerData(ctx, g.Controllers, h)
}

// endDrain undoes an earlier wipeWritePerm, which would make a later group of this name read-only.
func (r *retirement) endDrain(ctx context.Context) error {
	return r.client.ForEachNameServer(func(addr string) error {
		drained, err := r.client.DrainedBrokers(ctx, addr)
		if err == nil && slices.Contains(drained, r.name) {
			_, err = r.client.AddWritePerm(ctx, addr, r.name)
		}
		return err
	})
}
