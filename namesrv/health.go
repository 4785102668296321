package namesrv

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// departureMemory is the time for which the rule CastorGroupRefusesSends remembers a group.
	departureMemory = 24 * time.Hour
	maxDepartures   = 256
)

// departedBrokers remembers the brokers that have left. No other server knows of a group without
// controllers once its brokers are down.
type departedBrokers struct {
	mu   sync.Mutex
	list []departure // The oldest comes first.
}

type departure struct {
	routeext.Departure
	At time.Time `json:"at"`
}

func (d *departedBrokers) observe(e Event, now time.Time) {
	if strings.HasSuffix(e.Name, routeext.StandbySuffix) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = slices.DeleteFunc(d.list, func(old departure) bool {
		sameAddr := old.Addr == e.Addr && e.Addr != ""
		sameID := old.Name == e.Name && old.ID == e.ID
		return sameAddr || sameID
	})
	if !e.Joined && slices.Contains([]Reason{ReasonUnregistered, ReasonClosed, ReasonExpired}, e.Reason) {
		left := routeext.Departure{Cluster: e.Cluster, Name: e.Name, ID: e.ID, Addr: e.Addr}
		d.list = append(d.list[max(0, len(d.list)+1-maxDepartures):], departure{left, now})
	}
}

// forget drops the brokers of a group.
func (d *departedBrokers) forget(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = slices.DeleteFunc(d.list, func(old departure) bool { return old.Name == name })
}

// snapshot returns a copy of the list.
func (d *departedBrokers) snapshot() []departure {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.list)
}

// recent forgets the brokers of the retired groups, and returns the others of the last day.
func (d *departedBrokers) recent(retired map[string]string, now time.Time) (list []routeext.Departure) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = slices.DeleteFunc(d.list, func(old departure) bool {
		_, isRetired := retired[old.Name]
		return isRetired || now.Sub(old.At) > departureMemory
	})
	for _, old := range d.list {
		list = append(list, old.Departure)
	}
	return list
}

// readNamespace returns a key-value namespace as clients see it.
func (s *Server) readNamespace(name string) map[string]string {
	if name != routeext.DepartedNamespace {
		return s.kv.namespace(name)
	}
	clusters := map[string]string{}
	for _, d := range s.roster.departed.snapshot() {
		clusters[d.Name] = d.Cluster
	}
	return clusters
}

// healthIfAsked returns the header with routeext.HealthField, or nil.
func (l *listener) healthIfAsked(r *remoting.Request) (header.Appender, error) {
	if _, asked := r.Ext(routeext.HealthField); !asked {
		return nil, nil
	}
	health := routeext.Health{ID: l.id, Version: version.Castor, Conflicts: slices.Clone(l.conflicts.List())}
	health.UnknownKeys = l.cfg.Load().UnknownKeys
	health.Pod = pod.Own()
	if l.diskIsFull.Load() {
		health.FullFolder = l.folder()
	}
	if err := l.ready(); err != nil { // This comes first, because it can add departures.
		health.NotReady = err.Error()
	}
	health.Departed = l.roster.departed.recent(l.kv.namespace(routeext.RetiredNamespace), l.clock.Now())
	if l.name != "" { // The main addresses belong to another network.
		for i := range health.Conflicts {
			health.Conflicts[i].Other.Addrs = nil
		}
		for i := range health.Departed {
			health.Departed[i].Addr = ""
		}
	}
	text, err := json.Marshal(health)
	return rocketmq.WithFields(nil, routeext.HealthField, string(text)), err
}
