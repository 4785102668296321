package console

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/tools/adminclient"
)

// brokerState is what one broker says about itself. The tables are nil if it has not answered.
type brokerState struct {
	adminclient.Broker
	replica      adminclient.ReplicaStatus
	info, config map[string]string
}

// title tells the replicas of a group apart.
func (s *brokerState) title() string { return s.Name + " #" + strconv.FormatInt(s.replica.ID, 10) }

// number returns a value of the runtime table or of the configuration, or NaN.
func (s *brokerState) number(key string) float64 {
	n, err := strconv.ParseFloat(cmp.Or(s.info[key], s.config[key]), 64)
	if err != nil {
		return math.NaN()
	}
	return n
}

// count is number for whole numbers, with -1 for an unknown one.
func (s *brokerState) count(key string) int64 {
	n, err := strconv.ParseInt(cmp.Or(s.info[key], s.config[key]), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// suffixes returns the sorted rests of the runtime table's keys that have a prefix.
func (s *brokerState) suffixes(prefix string) (list []string) {
	for _, key := range slices.Sorted(maps.Keys(s.info)) {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			list = append(list, rest)
		}
	}
	return list
}

func (r *request) readServer(b adminclient.Broker) (_ *brokerState, err error) {
	s := &brokerState{Broker: b}
	if s.config, err = r.admin.BrokerConfig(r.ctx, b.Addr); err == nil {
		s.info, err = r.admin.RuntimeInfo(r.ctx, b.Addr)
	}
	return s, err
}

// readCluster returns the status and every replica, also those that are down. The status is nil if
// the page cannot be shown.
func (r *request) readCluster() (*adminclient.Status, []*brokerState, error) {
	status, err := r.admin.Status(r.ctx, adminclient.StatusOptions{WithoutAlerts: true})
	if err != nil {
		return nil, nil, err
	}
	if len(status.Groups) == 0 {
		if _, err := r.masters(); err != nil {
			return nil, nil, err
		}
	}
	if refusal := statusRefusal(status); refusal != "" {
		r.RefreshSeconds = 0
		r.notify(caution, "Log in as a user who may read the state of the cluster.", r.sentence(refusal))
		return nil, nil, nil
	}
	r.addAbsentGroups(status)
	var all, live []*brokerState
	for _, g := range status.Groups {
		for _, replica := range g.Replicas {
			s := &brokerState{replica: replica}
			s.Cluster, s.Name, s.Addr = g.Cluster, g.Name, replica.Addr
			if all = append(all, s); replica.Error == "" {
				live = append(live, s)
			}
		}
	}
	for s, read := range gather(r, live, func(s *brokerState) (*brokerState, error) { return r.readServer(s.Broker) }) {
		s.info, s.config = read.info, read.config
	}
	return status, all, nil
}

// leaders returns one broker of each name that has answered: the master, if it is among them.
func leaders(states []*brokerState) (list []adminclient.Broker) {
	for _, s := range states {
		switch n := len(list); {
		case s.info == nil:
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
func (r *request) retention(s *brokerState) string {
	local := s.count("fileReservedTime")
	if local < 0 {
		return r.T("Unknown")
	}
	if cold := s.number("coldStoreReservedHours"); cold < 0 || cold > float64(local) {
		return r.hours(int64(cold))
	}
	return r.hours(local)
}

var passwordInURL = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`://[^/\s]*@`) })

// masked hides a secret value, which Apache's servers send in clear.
func masked(key, value string) string {
	if value != "" && conf.IsSecret(key) {
		return conf.Mask
	}
	return passwordInURL().ReplaceAllString(value, "://"+conf.Mask+"@")
}
