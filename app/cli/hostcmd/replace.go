package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/header"
)

// replace gives the new host the places of the old one in the quorum and in the broker groups. The replicas of the old
// host are removed last, so that the command finds its work again after an interruption.
func (t *tool) replace(ctx context.Context, operands []string) error {
	old := operands[0]
	next := operands[1]
	if netw.SameHost(old, next) {
		return errors.New(
			"cannot replace a host by itself: to keep its name, install its folder from castor init again")
	}
	v, err := t.lookForHost(ctx, old)
	if err != nil {
		return err
	}
	if err := v.checkKnown(old); err != nil && !v.isExcluded(old) { // A revival has removed its replicas already.
		return err
	}
	if v, err = t.awaitCopy(ctx, v, old, next); err != nil {
		return err
	}
	for _, g := range v.groupsOn(old) {
		if slices.ContainsFunc(replicasOn(g, old), func(r status.ReplicaStatus) bool { return r.Error == "" }) {
			return fmt.Errorf("%s has all messages, but %s still runs: "+
				"drain it, stop castor there for good, and run this again", next, old)
		}
	}
	for _, q := range v.Quorums {
		if err := t.replaceController(ctx, q, old, next); err != nil {
			return err
		}
	}
	if v, err = t.await(ctx, func(v view) error { return v.checkRemovable(old, next) }); err != nil {
		return fmt.Errorf("the replacement is not finished, because %w; run this command again", err)
	}
	if _, err := t.client.ForgetProxies(ctx, old); err != nil {
		return fmt.Errorf("the brokers have not forgotten the proxy of %s: %w; run this command again", old, err)
	}
	if err := t.set(ctx, v.drainedGroups(old), drainedKey, ""); err != nil {
		return err
	}
	if err := t.removeReplicas(ctx, v, old); err != nil {
		return err
	}
	t.printf("%s has replaced %s, which must not be started again with its data.", next, old)
	if slices.ContainsFunc(t.client.NameServers, func(addr string) bool { return isOn(addr, old) }) {
		t.printf("Replace it also in the name servers that this command was given.")
	}
	return nil
}

// awaitCopy waits until the new host has a replica in sync in each group of the old one. It fails at once for a host
// that runs no name server either, because that is most likely a wrong name.
func (t *tool) awaitCopy(ctx context.Context, v view, old, next string) (view, error) {
	listed := slices.ContainsFunc(t.client.NameServers, func(addr string) bool { return isOn(addr, next) })
	if !listed && len(v.groupsOn(next)) == 0 {
		return v, fmt.Errorf("no broker runs on %s; "+
			"run castor init with %[1]s in place of %s, install %[1]s's folder, and retry", next, old)
	}
	// Without a leader the old host seems to have no groups.
	v, err := t.await(ctx, func(v view) error { return cmp.Or(v.checkLeaders(), checkCaughtUp(v.groupsOn(old), next)) })
	if err != nil {
		return v, fmt.Errorf("nothing was changed, because %w", err)
	}
	return v, nil
}

// replaceController asks a quorum for the new member in place of the old one, which goes once the new one votes.
func (t *tool) replaceController(ctx context.Context, q status.QuorumStatus, old, next string) error {
	i := slices.IndexFunc(q.Members, func(m status.ControllerStatus) bool { return isOn(m.Addr, old) })
	if i < 0 {
		return nil
	}
	if q.Leader == "" {
		return fmt.Errorf("nothing was changed: %s", q.Error)
	}
	// A new host has joined by itself if its file lists the old one too.
	isMember := slices.ContainsFunc(q.Addrs(), func(addr string) bool { return isOn(addr, next) })
	errMember := fmt.Errorf(
		"nothing was changed: %s is a host of the cluster already; if this command added it, retry shortly", next)
	if isMember && len(q.Members) <= 3 {
		return errMember
	}
	_, port, _ := net.SplitHostPort(q.Members[i].Addr)
	addr := net.JoinHostPort(strings.Trim(next, "[]"), port)
	keys, err := t.client.ControllerConfig(ctx, addr)
	if err != nil {
		return fmt.Errorf("nothing was changed, because the controller at %s cannot be asked for its id: %w", addr, err)
	}
	if isMember && keys["controllerJoinOnly"] != "true" {
		return errMember
	}
	peers := []string{keys["controllerDLegerSelfId"] + "-" + addr}
	for _, m := range q.Members {
		if !isOn(m.Addr, old) && !isOn(m.Addr, next) {
			peers = append(peers, m.ID+"-"+m.Addr)
		}
	}
	_, err = t.client.UpdateControllerConfig(ctx, q.Leader, "controllerDLegerPeers", strings.Join(peers, ";"))
	return err
}

// checkRemovable fails until the quorums and the broker groups work without the old host.
func (v view) checkRemovable(old, next string) error {
	if err := v.checkLeaders(); err != nil {
		return err
	}
	for _, q := range v.Quorums {
		if slices.ContainsFunc(q.Addrs(), func(addr string) bool { return isOn(addr, old) }) {
			return fmt.Errorf("the controller on %s has not yet taken the place of the one on %s", next, old)
		}
	}
	for _, g := range v.groupsOn(old) {
		for _, r := range replicasOn(g, old) {
			if r.InSync == nil || *r.InSync || masterOf(g) == nil {
				return fmt.Errorf("%s has no master, or its replica on %s may still be in the SyncStateSet",
					g.Name, old)
			}
		}
	}
	return cmp.Or(checkCaughtUp(v.groupsOn(old), next), v.checkUnlisted(old))
}

// isExcluded reports whether a revival has left the controller of a host out of its quorum.
func (v view) isExcluded(host string) bool {
	return slices.ContainsFunc(v.Quorums, func(q status.QuorumStatus) bool {
		return slices.ContainsFunc(q.Excluded, func(addr string) bool { return isOn(addr, host) })
	})
}

// checkUnlisted fails while the running broker of a host names a controller on the old one. The host changes the
// broker's name servers together with its controllers.
func (v view) checkUnlisted(old string) error {
	if v.isExcluded(old) { // The hosts list it until the quorum is whole, which may take further replacements.
		return nil
	}
	isOld := func(addr string) bool { return isOn(addr, old) }
	for _, g := range v.Groups {
		for _, r := range g.Replicas {
			controllers := cluster.SplitAddrs(r.State.Config["controllerAddr"])
			if r.State.IsPartOfHost() && slices.ContainsFunc(controllers, isOld) {
				return fmt.Errorf("the broker %s still lists %s", r.Addr, old)
			}
		}
	}
	return nil
}

// silenceTimeout covers the ten seconds for which a new leader of the controllers takes every replica for alive.
const silenceTimeout = 15 * time.Second

func (t *tool) removeReplicas(ctx context.Context, v view, old string) error {
	for _, g := range v.groupsOn(old) {
		var ids []string
		for _, r := range replicasOn(g, old) {
			ids = append(ids, strconv.FormatInt(r.ID, 10))
		}
		controllers := strings.Split(masterOf(g).State.ControllerList(), ";")
		limited, cancel := context.WithTimeout(ctx, silenceTimeout)
		err := clock.Retry(limited, time.Second, func() error {
			return t.client.CleanBrokerData(ctx, controllers, header.CleanControllerBrokerDataRequest{
				ClusterName: g.Cluster, BrokerName: g.Name, BrokerControllerIdsToClean: strings.Join(ids, ";"),
			})
		})
		cancel()
		if err != nil {
			return fmt.Errorf("the controllers have not removed the replica of %s on %s: %w; run this command again",
				g.Name, old, err)
		}
	}
	return nil
}
