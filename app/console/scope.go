package console

import (
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
)

// ownPaths has the pages that cover only the console's own cluster. Those about messages include its neighbors.
var ownPaths = []string{
	"/", "/brokers", "/disks", "/config", "/producers", "/lite", "/timers", "/transactions", "/history", "/restore",
	"/users", "/user", "/user/delete", "/rule", "/rule/delete", "/quotas",
	"/topic/edit", "/group/edit", "/group/delete", "/group/dismiss",
}

// noteScope says what a page leaves out beside another cluster.
func (r *request) noteScope() {
	switch path, name := r.http.URL.Path, r.server.cfg.Cluster; {
	case name == "":
	case slices.Contains(ownPaths, path):
		r.notify(neutral, "", r.T("This covers only the cluster %s.", name))
	case path == "/groups", path == "/topics" && r.text("show") != "all":
		r.notify(neutral, "", r.T("The list covers only the cluster %s, but the figures of a row cover all.", name))
	}
}

// masters returns one broker of each name in the console's own cluster: the master, or else a replica.
func (r *request) masters() ([]adminclient.Broker, error) {
	own, err := r.admin.Brokers(r.ctx, r.admin.Cluster)
	return adminclient.OnePerName(own), err
}

// mastersWithNeighbors is masters for all clusters.
func (r *request) mastersWithNeighbors() ([]adminclient.Broker, error) {
	all, err := r.admin.Brokers(r.ctx, "")
	return adminclient.OnePerName(all), err
}

// readStatus is status.Read. It pauses the page if it has asked one of Apache's brokers, which happens
// if the console has no cluster of its own, or while those brokers are replaced in place.
func (r *request) readStatus(o status.Options) (*status.Status, error) {
	report, err := status.Read(r.ctx, r.admin, o)
	if err != nil {
		return nil, err
	}
	for _, g := range report.Groups {
		r.Paused = r.Paused || slices.ContainsFunc(g.Replicas, func(replica status.ReplicaStatus) bool {
			return len(replica.State.Table) > 0 && !replica.State.IsCastor
		})
	}
	return report, nil
}
