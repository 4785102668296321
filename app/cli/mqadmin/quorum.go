package mqadmin

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// A request to the controllers is repeated for long enough to outlast their election.
const (
	electionTimeout    = 15 * time.Second
	electionRetryDelay = 250 * time.Millisecond
)

var errNoQuorum = errors.New("no running broker names its controllers; give -a")

// controllers returns the addresses of -a.
func (t *tool) controllers() []string {
	return cluster.SplitAddrs(t.opts.text("a"))
}

// findControllers returns the addresses of -a, or else those of the quorum that the brokers name.
// Among several quorums, it takes the one that knows a broker name, which may be empty.
func (t *tool) findControllers(name string) ([]string, error) {
	if t.opts.has("a") {
		if len(t.controllers()) == 0 {
			return nil, errors.New("option -a lists no controller")
		}
		return t.controllers(), nil
	}
	s, err := status.Read(t.ctx, t.client, status.Options{})
	if err != nil {
		return nil, fmt.Errorf("without -a, the controllers are looked up, but %w", err)
	}
	var found [][]string
	for _, q := range s.Quorums {
		addrs := q.Addrs()
		if len(s.Quorums) > 1 && name != "" {
			info, err := t.client.SyncStateSets(t.ctx, addrs, []string{name})
			if err == nil && len(info.ReplicasInfoTable) == 0 {
				continue
			}
		}
		found = append(found, addrs)
	}
	switch {
	case len(s.Quorums) == 0 && s.Healthy:
		return nil, errNoQuorum
	case len(s.Quorums) == 0:
		return nil, fmt.Errorf("%w (%w)", errNoQuorum, s.Err())
	case len(found) == 0:
		return nil, fmt.Errorf("the controllers know no broker name %q", name)
	case len(found) > 1:
		return nil, fmt.Errorf("the brokers name several quorums, %v; give -a", found)
	}
	return found[0], nil
}

// findCluster returns the value of -c, or else the cluster of a broker name. That is empty if none
// of its brokers is registered, and the controllers then go by the name alone.
func (t *tool) findCluster(name string) (string, error) {
	if given := t.opts.text("c"); given != "" {
		return given, nil
	}
	info, err := t.client.ClusterInfo(t.ctx)
	if err != nil {
		return "", fmt.Errorf("without -c, the cluster is looked up, but %w", err)
	}
	return info.BrokerAddrTable[name].Cluster, nil
}

// askLeader calls request with the controllers of a broker name, and again during their election.
func (t *tool) askLeader(name string, request func(controllers []string) error) error {
	controllers, err := t.findControllers(name)
	if err != nil {
		return err
	}
	for attempt, start := 1, t.clock.Now(); ; attempt++ {
		err := request(controllers)
		if err == nil || !t.electing(controllers, err) || t.clock.Now().Sub(start) >= electionTimeout {
			return err
		}
		if attempt == 1 {
			t.warnf("waiting up to %v for the controllers to elect a leader", electionTimeout)
		}
		if !clock.Sleep(t.ctx, t.clock, electionRetryDelay) {
			return err
		}
	}
}

// electing reports whether an error means that the controllers are between two leaders.
func (t *tool) electing(controllers []string, err error) bool {
	if rc := adminclient.Code(err); rc != 0 || errors.Is(err, cluster.ErrNoLeader) {
		return rc == 0 || rc == code.ControllerNotLeader
	}
	// The others may still name a leader that has died.
	return slices.ContainsFunc(controllers, func(addr string) bool {
		return t.client.AskController(t.ctx, addr).Err == nil
	})
}
