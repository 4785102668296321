package status

import (
	"errors"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// Incomplete returns what a cluster still lacks after its start. A healthy cluster can lack a whole
// host. A complete one has no problem and no critical alert, every known server answers, and every
// replica is in sync.
func (s *Status) Incomplete() error {
	var absent []string
	for _, n := range s.NameServers {
		if n.Error != "" {
			absent = append(absent, "the name server "+n.Addr)
		}
	}
	for _, q := range s.Quorums {
		for _, m := range q.Members {
			if m.Error != "" || m.Trouble != "" {
				absent = append(absent, "the controller "+m.Addr)
			}
		}
	}
	absent = append(absent, s.absentBrokers()...)
	for _, p := range s.Proxies {
		if p.Down || p.NotReady != "" {
			absent = append(absent, "the proxy "+p.Name)
		}
	}
	if absent != nil {
		return errors.New("some servers of the cluster are not in service: " + strings.Join(absent, ", "))
	}
	for _, a := range s.Alerts {
		// The report of a past loss, as after a restoration, lasts until it is dismissed, so no wait would end it.
		isAwaited := a.Severity == alertrule.Critical && a.Name != adminext.UncleanElection
		if s.Healthy && isAwaited { // A problem says more.
			return errors.New(a.Summary.Text)
		}
	}
	return s.Err()
}

// absentBrokers names the replicas that are down, out of sync or not ready. A broker that has never
// registered is known only as a part of a castor server, whose controller is.
func (s *Status) absentBrokers() (absent []string) {
	var hosts []string
	for _, g := range s.Groups {
		for _, r := range g.Replicas {
			hosts = append(hosts, adminclient.HostOf(r.Addr))
			isBehind := r.InSync != nil && !*r.InSync && r.State.Config["asyncLearner"] != "true"
			isAbsent := r.Error != "" || isBehind || r.State.NotReady != ""
			if !r.Stale && isAbsent {
				absent = append(absent, "the broker "+r.Addr)
			}
		}
	}
	for _, q := range s.Quorums {
		for _, addr := range q.Addrs() {
			if host := adminclient.HostOf(addr); q.isOfHosts() && !slices.Contains(hosts, host) {
				absent = append(absent, "the broker of "+host)
			}
		}
	}
	return absent
}
