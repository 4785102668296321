package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
)

// SiteCommands returns the subcommands of castor site that change something. They run in env.
func SiteCommands(env cli.Env) []cli.Command {
	return []cli.Command{bind(env, "site", (*tool).switchSite, 2*time.Minute, cli.Command{
		Name: "switch", Operands: "SITE", Example: "castor site switch west",
		Brief:   "move the master to a site that is in sync, without losing a message",
		Details: "The master stays there while it can, until the next switch.",
	}), bind(env, "site", (*tool).revive, 2*time.Minute, cli.Command{
		Name: "revive", Operands: "SITE", Example: "castor site revive west",
		Brief: "go on in the site that is left, after the loss of the other",
		Details: `It says what may be missing, and waits until the site takes sends. If the quorum is lost too, it
fences the other site, whose hosts then need castor site rejoin. It can be repeated.`,
	}, (*tool).yesFlag), rejoinCommand(env)}
}

// split returns a group's site of a name, if it has one, and its other sites.
func split(g status.GroupStatus, name string) (site status.Site, others []status.Site) {
	for _, s := range g.Sites() {
		if s.Name == name {
			site = s
		} else {
			others = append(others, s)
		}
	}
	return site, others
}

// lookAtSite returns a view with only the groups that have zones. Each must have a running replica in the site.
func (t *tool) lookAtSite(ctx context.Context, name string) (view, error) {
	v, err := t.look(ctx)
	if err != nil {
		return v, err
	}
	v.Groups = v.zonedGroups()
	return v, v.checkRunning(name)
}

func (v view) checkRunning(name string) error {
	if len(v.Groups) == 0 {
		return errors.New("no running replica has a site; see castor status")
	}
	for _, g := range v.Groups {
		if site, _ := split(g, name); site.Running == 0 {
			var running []string
			for _, s := range g.Sites() {
				running = append(running, fmt.Sprintf("%d in %s", s.Running, s.Name))
			}
			return fmt.Errorf("%s has no running replica in the site %q; it has %s",
				g.Name, name, strings.Join(running, " and "))
		}
	}
	return nil
}

func (v view) zonedGroups() []status.GroupStatus {
	return slices.DeleteFunc(slices.Clone(v.Groups), func(g status.GroupStatus) bool { return g.Sites() == nil })
}

// awaitMasters waits until each group has its master in a site, and if asked until that takes sends.
func (t *tool) awaitMasters(ctx context.Context, name string, takesSends bool) (view, error) {
	return t.await(ctx, func(v view) error {
		for _, g := range v.zonedGroups() {
			site, _ := split(g, name)
			isAwaited := takesSends || masterOf(g) == nil
			if !g.AcceptsSends && isAwaited {
				return fmt.Errorf("%s takes no sends yet: %v", g.Name, g.SendProblem)
			} else if !site.Master {
				return fmt.Errorf("the master of %s is not in %s yet", g.Name, name)
			}
		}
		return nil
	})
}

// switchSite sets masterZone. The replicas then make a planned switch, as after a drain.
func (t *tool) switchSite(ctx context.Context, operands []string) error {
	name := strings.ToLower(operands[0])
	v, err := t.lookAtSite(ctx, name)
	if err != nil {
		return err
	}
	for _, g := range v.Groups {
		site, _ := split(g, name)
		if !slices.ContainsFunc(site.Replicas, func(r status.ReplicaStatus) bool { return isFit(r) && !r.Drained }) {
			return fmt.Errorf("nothing was changed: %s has no replica in service and in sync in %s; see castor status",
				g.Name, name)
		}
	}
	if err := t.set(ctx, v.Groups, "masterZone", name); err != nil {
		return err
	}
	if _, err := t.awaitMasters(ctx, name, true); err != nil {
		return fmt.Errorf("%s is now preferred, but %w", name, err)
	}
	t.printf("The master is in %s, and stays there until the next switch.", name)
	return nil
}

// revive gives the site a quorum if it has none, and then lets its replicas acknowledge sends by themselves.
func (t *tool) revive(ctx context.Context, operands []string) error {
	return t.Converse(func(env cli.Env, dialog *change.Dialog) error {
		run := *t
		run.Env = env
		return run.reviveOnce(ctx, dialog, strings.ToLower(operands[0]))
	})
}

func (t *tool) reviveOnce(ctx context.Context, dialog *change.Dialog, name string) error {
	v, err := t.lookAtSite(ctx, name)
	if err != nil {
		return err
	}
	if err := v.checkAlone(name); err != nil {
		return fmt.Errorf("nothing was changed, because %w", err)
	}
	copies := map[string]int{}
	for _, g := range v.Groups {
		copies[g.Name] = copiesLeft(g, name)
	}
	t.watcher = status.Answering(t.client, v.NameServers)
	t.watcher.Cluster = t.client.Cluster
	t.watcher.Timeout = time.Second // Each further look would wait for the lost servers again.
	if !slices.ContainsFunc(v.Quorums, func(q status.QuorumStatus) bool { return q.Error == "" }) {
		if err := t.reviveQuorum(ctx, dialog, v, name); err != nil {
			return err
		}
	}
	if v, err = t.awaitMasters(ctx, name, false); err != nil {
		return fmt.Errorf("%w; see castor status, and run this command again", err)
	}
	for _, g := range v.zonedGroups() {
		if err := t.set(ctx, []status.GroupStatus{g}, "soleZoneReplicas", strconv.Itoa(copies[g.Name])); err != nil {
			return err
		}
	}
	if _, err = t.awaitMasters(ctx, name, true); err != nil {
		return fmt.Errorf("%w; see castor status, and run this command again", err)
	}
	t.printf("%s takes sends alone. The cluster's promise holds again once the other site is in sync.", name)
	return nil
}

// copiesLeft returns how many replicas a send needs after a revival: those of the site, and any others in sync.
func copiesLeft(g status.GroupStatus, name string) int {
	site, others := split(g, name)
	copies := site.Running
	for _, other := range others {
		copies += max(other.InSync, 0)
	}
	return copies
}

// lacksCopies reports whether both sites together have too few replicas for the group's own rule.
func lacksCopies(g status.GroupStatus, name string) bool {
	master := masterOf(g)
	if master == nil {
		return false
	}
	isRelieved := master.State.Config.Int("soleZoneReplicas").V > 0
	return isRelieved || int64(copiesLeft(g, name)) < master.State.Setting("minInSyncReplicas")
}

// checkAlone fails if another site runs a replica that is in sync, or may be, unless too few are left even with it.
func (v view) checkAlone(name string) error {
	for _, g := range v.Groups {
		site, others := split(g, name)
		for _, other := range others {
			switch {
			case other.Running == 0 || other.InSync == 0:
			case site.Master && other.InSync > 0 && lacksCopies(g, name):
			case site.Master && other.InSync > 0:
				return fmt.Errorf("%s has the master of %s, and %s is in sync, so no site is lost",
					name, g.Name, other.Name)
			default:
				return fmt.Errorf("%s still serves %s; move the master with castor site switch, "+
					"or stop the hosts of %[1]s", other.Name, g.Name)
			}
		}
	}
	return nil
}

// reviveQuorum says what may be missing, and makes a controller of the site a quorum of one.
func (t *tool) reviveQuorum(ctx context.Context, dialog *change.Dialog, v view, name string) error {
	survivor := v.survivingController(name)
	if survivor == "" {
		return errors.New("nothing was changed, because no controller with a log answers; see castor status")
	}
	// Only the controller still knows of the site's replicas that are down.
	risks, err := t.client.RevivalRisks(ctx, survivor, name)
	if err != nil {
		return fmt.Errorf("the controller %s has not revived %s: %w", survivor, name, err)
	}
	revival := adminclient.Revival{Zone: name}
	for _, g := range v.Groups {
		site, _ := split(g, name)
		line, isComplete := describeLoss(site, len(risks) > 0, t.Zone())
		revival.AcceptLoss = revival.AcceptLoss || !isComplete
		t.printf("%s", line)
	}
	question := func(terms *change.Terms) string {
		terms.State(revival.AcceptLoss)
		return "This fences the other site, whose hosts must then copy the whole log anew."
	}
	if !t.yes {
		if err := t.Agree(ctx, dialog, question); err != nil {
			return err
		}
	}
	if _, err := t.client.Revive(ctx, survivor, revival); err != nil {
		return fmt.Errorf("the controller %s has not revived %s: %w", survivor, name, err)
	}
	t.printf("The other site is fenced. When it returns, run castor site rejoin on each of its hosts.")
	return nil
}

// survivingController returns a controller that answers and has its log, if possible on a host of a site.
func (v view) survivingController(name string) (addr string) {
	var hosts []string
	for _, g := range v.Groups {
		site, _ := split(g, name)
		hosts = append(hosts, site.Hosts...)
	}
	for _, q := range v.Quorums {
		for _, m := range q.Members {
			isBetter := addr == "" || slices.Contains(hosts, adminclient.HostOf(m.Addr))
			if m.Error+m.Trouble == "" && isBetter {
				addr = m.Addr
			}
		}
	}
	return addr
}

// describeLoss says which acknowledged messages a site may lack. isDoubted is set if its controller sees a risk. A site
// that was cut off cannot know whether the other was revived first.
func describeLoss(site status.Site, isDoubted bool, zone *time.Location) (text string, isComplete bool) {
	var newestMs int64
	for _, r := range site.Replicas {
		newestMs = max(newestMs, r.State.NewestRecordMs)
		hadAll := r.State.WasInSync && r.State.Setting("minInSyncZones") > 1
		isComplete = isComplete || hadAll
	}
	end := time.UnixMilli(newestMs).In(zone).Format(time.RFC3339)
	if isComplete && !isDoubted && site.Running == len(site.Replicas) {
		return fmt.Sprintf("%s has every acknowledged message of %s, unless the other site was revived after %s.",
			site.Name, site.Group, end), true
	}
	return fmt.Sprintf("%s may lack the messages and offsets that %s acknowledged from %s on.",
		site.Name, site.Group, end), false
}
