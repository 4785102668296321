package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// addConflicts takes the conflicts of a name server or a controller.
func (f *findings) addConflicts(server string, list identity.Conflicts) {
	for _, c := range list {
		name := adminext.SecondHistory
		if c.Kind == identity.Twin {
			name = adminext.TwinReplica
		}
		f.add(name, server, c.String(), 1)
	}
}

// DismissConflicts ends the alerts of all servers about second histories and twins. It returns what each
// server has forgotten, and an error that names those which have not answered.
func DismissConflicts(ctx context.Context, c *adminclient.Client, o Options) (map[string]identity.Conflicts, error) {
	o.WithoutAlerts = true
	s, err := Read(ctx, c, o)
	if err != nil {
		return nil, err
	}
	servers := slices.Clone(c.NameServers)
	for _, q := range s.Quorums {
		servers = append(servers, q.Addrs()...)
	}
	for _, g := range s.Groups {
		for _, r := range g.Replicas {
			servers = append(servers, r.Addr)
		}
	}
	slices.Sort(servers)
	servers = slices.Compact(servers)
	lists := make([]identity.Conflicts, len(servers))
	failures := make([]error, len(servers))
	cluster.Parallel(servers, func(i int, addr string) {
		reply, err := c.Call(ctx, addr, cluster.Request{Code: code.DismissConflicts})
		if err == nil {
			err = json.Unmarshal(reply.Body, &lists[i])
		}
		if err != nil && adminclient.Code(err) != code.RequestCodeNotSupported {
			failures[i] = fmt.Errorf("%s may keep its alerts: %w", addr, err)
		}
	})
	dismissed := map[string]identity.Conflicts{}
	for i, addr := range servers {
		dismissed[addr] = lists[i]
	}
	return dismissed, errors.Join(failures...)
}
