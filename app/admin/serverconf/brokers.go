package serverconf

import (
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/conf"
)

// BrokerKeys returns the settings that Castor's brokers use, by name.
func BrokerKeys() map[string]conf.Key {
	keys := map[string]conf.Key{}
	for _, k := range conf.Keys(&conf.Broker{}) {
		keys[k.Name] = k
	}
	return keys
}

// Broker is a master or a replica with its settings.
type Broker struct {
	status.ReplicaStatus
	Group string
	// Shares means that the master passes the settings of the broker group on to this replica.
	Shares bool
}

// Failure says why a broker has not answered.
func (b *Broker) Failure() error { return fmt.Errorf("%s of %s: %s", b.Addr, b.Group, b.Error) }

// Brokers has some selected brokers. Those that answer begin with the masters.
type Brokers struct {
	Running, Absent []Broker
	Masterless      []error // One for each selected broker group whose master does not answer.
	oneAddress      bool
}

// Servers returns the settings of the running brokers, under their addresses.
func (set *Brokers) Servers() (servers []Server) {
	for _, b := range set.Running {
		servers = append(servers, Server{Name: b.Addr, Values: b.State.Config})
	}
	return servers
}

// SelectBrokers finds the brokers of some groups, or only the one at addr unless that is empty.
func SelectBrokers(s *status.Status, names []string, addr string) *Brokers {
	set := &Brokers{oneAddress: addr != ""}
	for _, name := range names {
		hasMaster := false
		for _, r := range brokersOf(s, name) {
			if r.Master && r.Error == "" {
				hasMaster = true
			}
			switch {
			case addr != "" && r.Addr != addr:
			case r.Error != "":
				set.Absent = append(set.Absent, r)
			case r.Master:
				set.Running = slices.Insert(set.Running, 0, r)
			default:
				set.Running = append(set.Running, r)
			}
		}
		if !hasMaster && addr == "" {
			set.Masterless = append(set.Masterless, fmt.Errorf("%s has no master that answers", name))
		}
	}
	return set
}

// brokersOf includes the brokers of a group that only the name servers remember.
func brokersOf(s *status.Status, name string) (list []Broker) {
	shares := false
	for _, g := range s.Groups {
		if g.Name != name {
			continue
		}
		shares = g.FormatLevel > 0 // Apache's masters have no level.
		for _, r := range g.Replicas {
			if !r.Stale {
				isApache := r.Error == "" && !r.State.IsCastor
				list = append(list, Broker{r, name, shares && !isApache})
			}
		}
	}
	for _, h := range s.Hosts {
		for _, p := range h.Parts {
			if p.Group == name && !slices.ContainsFunc(list, func(r Broker) bool { return r.Addr == p.Addr }) {
				list = append(list, Broker{status.ReplicaStatus{Addr: p.Addr, Error: p.Detail}, name, shares})
			}
		}
	}
	return list
}
