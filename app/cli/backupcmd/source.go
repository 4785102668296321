package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/backup"
)

// source finds the broker to copy.
type source struct {
	*cluster.Tool
	group string
	addr  string // If empty, the master of the group is looked up.
	// cluster chooses among the clusters of the name servers. It may be empty if they have only
	// one.
	cluster string
}

func newSource(cfg *conf.Broker, addr string) (*source, error) {
	if addr == "" && cfg.NamesrvAddr == "" {
		return nil, errors.New("no name server: " + cli.NameServerAdvice)
	}
	tool, err := cluster.OpenTool(os.Getenv, cfg, cluster.SplitAddrs(cfg.NamesrvAddr)...)
	return &source{Tool: tool, group: cfg.BrokerName, addr: addr}, err
}

func (s *source) connect(ctx context.Context) (_ backup.Call, err error) {
	addr := s.addr
	if addr == "" {
		if addr, err = s.findMaster(ctx); err != nil {
			return nil, err
		}
	}
	return func(ctx context.Context, request code.Request, payload []byte) ([]byte, error) {
		reply, err := s.Call(ctx, addr, cluster.Request{Code: request, Body: payload, Timeout: cluster.NoTimeout})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", request, err)
		}
		return reply.Body, nil
	}, nil
}

// findMaster asks every name server if need be, because one that has just started knows no master.
func (s *source) findMaster(ctx context.Context) (_ string, failures error) {
	for _, ns := range s.NameServers {
		masters, err := s.At(ns).Masters(ctx)
		switch addr, ok := masters[s.group]; {
		case addr != "":
			return addr, nil
		case ok:
			err = fmt.Errorf("broker group %q has no master; name a replica with -b", s.group)
		case err == nil:
			err = fmt.Errorf("%s knows no broker group %q, only %q", ns, s.group, slices.Sorted(maps.Keys(masters)))
		}
		failures = errors.Join(failures, err)
	}
	return "", cmp.Or(failures, cluster.ErrNoNameServer)
}

// findGroups returns the broker groups of the cluster that any name server lists.
func (s *source) findGroups(ctx context.Context) ([]string, error) {
	answers := make([]*body.ClusterInfo, len(s.NameServers))
	failures := make([]error, len(answers))
	cluster.Parallel(s.NameServers, func(i int, addr string) { answers[i], failures[i] = s.At(addr).ClusterInfo(ctx) })
	byCluster := map[string][]string{}
	for i, info := range answers {
		if failures[i] != nil {
			continue
		}
		for name, group := range info.BrokerAddrTable {
			byCluster[group.Cluster] = append(byCluster[group.Cluster], name)
		}
	}
	clusters := slices.Sorted(maps.Keys(byCluster))
	groups := byCluster[cmp.Or(s.cluster, cmp.Or(clusters...))]
	switch {
	case len(clusters) == 0:
		return nil, cmp.Or(errors.Join(failures...), errors.New("the name servers know no broker"))
	case len(groups) == 0, s.cluster == "" && len(clusters) > 1:
		return nil, fmt.Errorf("set %s to one of the clusters of the name servers: %q", cli.ClusterVariable, clusters)
	}
	return slices.Compact(slices.Sorted(slices.Values(groups))), nil
}
