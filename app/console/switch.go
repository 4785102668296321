package console

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func switchMaster(r *request) error {
	name := r.text("broker")
	id := r.number("id", 0, math.MaxInt64)
	if name == "" {
		return r.errorf("There is no broker %s.", name)
	}
	e, err := r.editor()
	if err = cmp.Or(r.invalid, err); err != nil {
		return err
	}
	master := *e.Only
	if r.User != "" { // Controllers do not know the brokers' users.
		u, err := r.admin.User(r.ctx, master.Addr, r.User)
		if err != nil || u == nil || !strings.EqualFold(u.UserType, "super") {
			return cmp.Or(ignoring(err, code.NoPermission), r.errorf("Only a super user may switch masters."))
		}
	}
	leader, masterID, err := r.controllerOf(master)
	if err != nil {
		return err
	}
	done := href("/", "done", doneSwitched, "broker", name, "id", id)
	if masterID == id { // The answer was sent twice, or another person was faster.
		return r.redirect(nil, done)
	}
	if !r.confirmed("Make master", "Make replica #%d the master of %s, in place of #%d?", id, name, masterID) {
		return nil
	}
	_, err = r.admin.ElectMaster(r.ctx, leader, master.Cluster, name, id, nil)
	if err != nil { // A second answer may have overtaken this one, or only the reply was lost.
		if _, masterID, unread := r.controllerOf(master); unread == nil && masterID == id {
			err = nil
		}
	}
	return r.redirect(err, done)
}

// controllerOf returns the leader of the controllers that have a master among their replicas, and
// the id of the group's master there. After a switch, the name servers can still have the old one.
func (r *request) controllerOf(master adminclient.Broker) (leader []string, masterID int64, _ error) {
	report, err := status.Read(r.ctx, r.admin, status.Options{Cluster: master.Cluster})
	if err != nil {
		return nil, 0, err
	}
	isKnownMaster := func(replica body.ReplicaIdentity) bool { return replica.BrokerAddress == master.Addr }
	for _, q := range report.Quorums {
		leader = []string{q.Leader}
		sets, err := r.admin.SyncStateSets(r.ctx, leader, []string{master.Name})
		if err != nil {
			continue
		}
		group := sets.ReplicasInfoTable[master.Name]
		replicas := slices.Concat(group.InSyncReplicas, group.NotInSyncReplicas)
		if group.MasterBrokerID != nil && slices.ContainsFunc(replicas, isKnownMaster) {
			return leader, *group.MasterBrokerID, nil
		}
	}
	return nil, 0, r.errorf("No controller confirms the current master of %s.", master.Name)
}
