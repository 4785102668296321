package status

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// Site describes the replicas that a broker group has in one zone. Learners do not count.
type Site struct {
	Name    string   `json:"name"`
	Group   string   `json:"group"`
	Hosts   []string `json:"hosts"`
	Master  bool     `json:"master"`
	Running int      `json:"running"`
	InSync  int      `json:"inSync"` // It is Unknown without an answer from the controllers.
	// These describe the site's best replica, and are Unknown without a master that answers.
	BehindMs    int64 `json:"behindMs"`
	BehindBytes int64 `json:"behindBytes"`

	Replicas []ReplicaStatus `json:"-"`
}

// Sites returns the zones of a group by name.
func (g *GroupStatus) Sites() (sites []Site) {
	byName := map[string][]ReplicaStatus{}
	for _, r := range g.Replicas {
		if r.Zone != "" && !r.Stale && r.State.Config["asyncLearner"] != "true" {
			byName[r.Zone] = append(byName[r.Zone], r)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s := Site{Name: name, Group: g.Name, Replicas: byName[name], BehindMs: Unknown, BehindBytes: Unknown}
		if master := g.master(); master != nil {
			s.Master = master.Zone == name
			s.BehindMs = master.State.ZoneBehindMs.Int(name).Or(Unknown)
		}
		if s.Master {
			s.BehindMs = 0
		}
		for _, r := range s.Replicas {
			s.add(r)
		}
		sites = append(sites, s)
	}
	return sites
}

func (s *Site) add(r ReplicaStatus) {
	s.Hosts = append(s.Hosts, adminclient.HostOf(r.Addr))
	if r.Error == "" {
		s.Running++
	}
	if r.InSync == nil {
		s.InSync = Unknown
	} else if *r.InSync && r.Error == "" && s.InSync != Unknown {
		s.InSync++
	}
	isNearer := s.BehindBytes == Unknown || r.BehindBytes < s.BehindBytes
	if r.BehindBytes != Unknown && isNearer {
		s.BehindBytes = r.BehindBytes
	}
}

// zoneOf returns the zone of a replica, as any replica of its group has learned it from the controllers.
func zoneOf(id int64, group []*brokerReport) (zone string) {
	for _, b := range group {
		zone = cmp.Or(zone, b.ReplicaZones[strconv.FormatInt(id, 10)])
	}
	return zone
}

// soleZoneProblems reports a group that castor site revive has relieved of its acknowledgement rule.
func (g *GroupStatus) soleZoneProblems() []Reason {
	if master := g.master(); master != nil && master.State.Config.Int("soleZoneReplicas").V > 0 {
		return []Reason{reasonf("%s goes on in the site %s alone, until a replica of another site is in sync",
			g.Name, master.Zone)}
	}
	return nil
}

// separateRivals finds the groups for which two quorums name a master. Such a fork keeps the id of its group, so
// no server can tell it from its own history. The group stays with the quorum that has the later epoch.
func (s *survey) separateRivals() {
	owners := map[string]*quorumReport{}
	for _, q := range s.quorums {
		for name, g := range q.groups {
			owner := owners[name]
			if owner == nil {
				owners[name] = q
				continue
			}
			rival := q
			if g.MasterEpoch > owner.groups[name].MasterEpoch {
				rival = owner
				owners[name] = q
			}
			s.addRival(owners[name].Leader, name, rival.groups[name])
			delete(rival.groups, name)
		}
	}
}

func (s *survey) addRival(leader, name string, g body.ReplicasInfo) {
	if g.MasterAddress == "" { // It can acknowledge nothing.
		return
	}
	s.rivals = append(s.rivals, adminext.Condition{
		Name: adminext.SecondHistory, Subject: leader, Detail: name + " [" + g.MasterAddress + "]", Value: 1,
	})
}
