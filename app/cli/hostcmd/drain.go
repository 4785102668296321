package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/netw"
)

// drainedKey is the setting of a broker group that names its drained host.
const drainedKey = "drainedHost"

// drain sets the key, and waits until the brokers have acted on it.
func (t *tool) drain(ctx context.Context, operands []string) error {
	host := operands[0]
	v, err := t.lookForHost(ctx, host)
	if err != nil {
		return err
	}
	if err := v.checkKnown(host); err != nil {
		return err
	}
	if err := v.checkSpare(host); err != nil {
		return fmt.Errorf("the cluster cannot spare %s, so nothing was changed: %w", host, err)
	}
	if err := t.set(ctx, v.groupsOn(host), drainedKey, host); err != nil {
		return err
	}
	if _, err := t.await(ctx, func(v view) error { return v.checkLeft(host) }); err != nil {
		return fmt.Errorf("%s was marked as drained, but must not be stopped yet: %w", host, err)
	}
	t.printf("%s is drained, and can be stopped. %v returns it to service.",
		host, cmdline.Build("castor host resume %s", host))
	return nil
}

// resume clears the key only when the host is back, so that its return raises no alert.
func (t *tool) resume(ctx context.Context, operands []string) error {
	host := operands[0]
	v, err := t.lookForHost(ctx, host)
	if err != nil {
		return err
	}
	if err := v.checkKnown(host); err != nil {
		return err
	}
	if v, err = t.await(ctx, func(v view) error { return v.checkBack(host) }); err != nil {
		return fmt.Errorf("nothing was changed, because %w; start castor on that host, or replace it", err)
	}
	groups := v.drainedGroups(host)
	if len(groups) == 0 {
		t.printf("%s is not drained.", host)
		return nil
	}
	if err := t.set(ctx, groups, drainedKey, ""); err != nil {
		return err
	}
	t.printf("%s is in service again.", host)
	return nil
}

// set changes a setting of some groups.
func (t *tool) set(ctx context.Context, groups []status.GroupStatus, key, value string) error {
	for _, g := range groups {
		err := errors.New("the broker group has no master")
		if master := masterOf(g); master != nil {
			_, err = t.client.UpdateBrokerConfig(ctx, master.Addr, key, value)
		}
		if err != nil {
			return fmt.Errorf("%s has not taken the change: %w; run this command again", g.Name, err)
		}
	}
	return nil
}

// drainedHost returns the drained host of a group, as its master has it.
func drainedHost(g status.GroupStatus) string {
	if master := masterOf(g); master != nil {
		return master.State.Config[drainedKey]
	}
	return ""
}

func (v view) drainedGroups(host string) []status.GroupStatus {
	return slices.DeleteFunc(slices.Clone(v.Groups), func(g status.GroupStatus) bool {
		return !netw.SameHost(drainedHost(g), host)
	})
}

// checkSpare returns the reason why the cluster would not take sends, or could not elect, without a host.
func (v view) checkSpare(host string) error {
	for _, g := range v.Groups {
		if other := drainedHost(g); other != "" && !netw.SameHost(other, host) {
			return fmt.Errorf("%s is drained already; run %v first",
				other, cmdline.Build("castor host resume %s", other))
		}
	}
	for _, g := range v.groupsOn(host) {
		if err := checkGroupWithout(g, host); err != nil {
			return err
		}
	}
	for _, q := range v.Quorums {
		left := slices.DeleteFunc(slices.Clone(q.Members), func(m status.ControllerStatus) bool {
			return isOn(m.Addr, host) || m.Error != "" || m.Trouble != ""
		})
		if 2*len(left) <= len(q.Members) {
			return fmt.Errorf("%d of %d controllers would be left, which is no majority", len(left), len(q.Members))
		}
	}
	if !slices.ContainsFunc(v.NameServers, func(n status.NameServerStatus) bool {
		return n.Error == "" && !isOn(n.Addr, host)
	}) {
		return errors.New("none of the given name servers answers on another host, so clients would get no routes")
	}
	return nil
}

// checkGroupWithout returns the reason why a group cannot spare a host.
func checkGroupWithout(g status.GroupStatus, host string) error {
	master := masterOf(g)
	switch {
	case !g.ControllerMode:
		return fmt.Errorf("the broker group %s has no controllers, so no other replica can take over", g.Name)
	case master == nil:
		return fmt.Errorf("the broker group %s has no master that answers; see castor status", g.Name)
	case !master.State.IsCastor:
		return fmt.Errorf("the master of %s runs Apache RocketMQ, which cannot mark a host as drained", g.Name)
	}
	if err := master.State.CheckLevel("the broker group " + g.Name); err != nil {
		return err
	}
	left := int64(0)
	zones := map[string]bool{}
	for _, r := range g.Replicas {
		if isFit(r) && !isOn(r.Addr, host) {
			left = left + 1
			zones[r.Zone] = true
		}
	}
	needed := max(master.State.Table.Int("minInSyncReplicas").V, 1)
	if left < needed {
		return fmt.Errorf("without the host, %s would have %d healthy replicas in sync, and needs %d for sends",
			g.Name, left, needed)
	}
	if int64(len(zones)) < master.State.Setting("minInSyncZones") {
		return fmt.Errorf("without the host, %s would have fewer zones in sync than minInSyncZones", g.Name)
	}
	return nil
}

// checkLeft fails while a group on a host has no working master elsewhere, or lacks the drain.
func (v view) checkLeft(host string) error {
	for _, g := range v.groupsOn(host) {
		if master := masterOf(g); master == nil || isOn(master.Addr, host) || master.State.Inactive {
			return fmt.Errorf("%s has no master on another host yet", g.Name)
		}
		if !netw.SameHost(drainedHost(g), host) {
			return fmt.Errorf("the broker group %s does not have %s as its drainedHost; "+
				"another command may have changed that", g.Name, host)
		}
	}
	return nil
}

// checkBack fails until all servers of a host work.
func (v view) checkBack(host string) error {
	for _, n := range v.NameServers {
		if isOn(n.Addr, host) && n.Error != "" {
			return fmt.Errorf("the name server %s does not answer", n.Addr)
		}
	}
	for _, q := range v.Quorums {
		for _, m := range q.Members {
			if isOn(m.Addr, host) && m.Error+m.Trouble != "" {
				return fmt.Errorf("the host cannot be resumed while the controller %s is down, or takes no part "+
					"in the quorum", m.Addr)
			}
		}
	}
	return checkCaughtUp(v.groupsOn(host), host)
}
