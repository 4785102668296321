package console

import (
	"math"
	"strconv"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
)

// brokerState is what one broker says about itself. The tables are nil if it has not answered.
type brokerState struct {
	adminclient.Broker
	adminclient.BrokerState
	replica status.ReplicaStatus
}

// title tells the replicas of a group apart.
func (s *brokerState) title() string { return s.Name + " #" + strconv.FormatInt(s.replica.ID, 10) }

// readCluster returns the status and every replica, also those that are down. The status is nil if
// the page cannot be shown.
func (r *request) readCluster() (*status.Status, []*brokerState, error) {
	return r.readClusterWith(status.Options{WithoutAlerts: true})
}

// readClusterWith is readCluster for a page that needs more of the status.
func (r *request) readClusterWith(o status.Options) (*status.Status, []*brokerState, error) {
	report, err := r.readStatus(o)
	if err != nil {
		return nil, nil, err
	}
	if len(report.Groups) == 0 {
		if _, err := r.masters(); err != nil {
			return nil, nil, err
		}
	}
	if r.noteRefusal(report) {
		return nil, nil, nil
	}
	r.addAbsentGroups(report)
	var all []*brokerState
	for _, g := range report.Groups {
		for _, replica := range g.Replicas {
			s := &brokerState{BrokerState: replica.State, replica: replica}
			s.Cluster = g.Cluster
			s.Name = g.Name
			s.Addr = replica.Addr
			all = append(all, s)
		}
	}
	return report, all, nil
}

// leaders returns one broker of each name that has answered: the master, if it is among them.
func leaders(states []*brokerState) (list []adminclient.Broker) {
	for _, s := range states {
		switch n := len(list); {
		case s.Table == nil:
		case n == 0 || list[n-1].Name != s.Name:
			list = append(list, s.Broker)
		case s.replica.Master:
			list[n-1] = s.Broker
		}
	}
	return list
}

// hours shows a retention. A negative one has no end.
func (r *request) hours(n int64) string {
	if n < 0 {
		return r.T("For good")
	}
	const maxHours = math.MaxInt64 / int64(time.Hour)
	return r.durationCell(min(n, maxHours) * time.Hour.Milliseconds()).Text
}

// retention says for how long a broker keeps messages, on its disks or in cold storage.
func (r *request) retention(s adminclient.BrokerState) string {
	local := s.Config.Int("fileReservedTime").Or(-1)
	if local < 0 {
		return r.T("Unknown")
	}
	if cold := s.Cold.ReservedHours; cold < 0 || cold > local {
		return r.hours(cold)
	}
	return r.hours(local)
}
