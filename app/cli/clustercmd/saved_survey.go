package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// surveySaved returns the files that wait at the brokers, and an address of each broker group. It notes a gap for
// each host that may have further files.
func (t *tool) surveySaved(ctx context.Context) (files []*savedFile, groups map[string]string, _ error) {
	s, err := status.Read(ctx, t.client, status.Options{Cluster: t.cluster, WithoutAlerts: true})
	if err != nil {
		return nil, nil, err
	}
	if len(s.Groups) == 0 {
		return nil, nil, cmp.Or(s.Err(), unchanged("no broker is registered"))
	}
	groups = map[string]string{}
	var asked []string
	for _, g := range s.Groups {
		for _, r := range g.Replicas {
			if r.Master || groups[g.Name] == "" {
				groups[g.Name] = r.Addr
			}
			if !r.Stale && !slices.Contains(asked, r.Addr) {
				asked = append(asked, r.Addr)
			}
		}
	}
	lists := make([][]*savedFile, len(asked))
	errs := make([]error, len(asked))
	cluster.Parallel(asked, func(i int, addr string) {
		list, err := t.client.SavedFiles(ctx, addr)
		errs[i] = err
		for _, f := range list {
			lists[i] = append(lists[i], &savedFile{SavedFile: f, addr: addr})
		}
	})
	for i, err := range errs {
		switch {
		case isDenied(err):
			return nil, nil, unchanged("this command needs a super user: %w", err)
		case adminclient.Code(err) == code.RequestCodeNotSupported:
			t.noteGap(fmt.Errorf("%s is too old to serve saved files; upgrade it, or name its files", asked[i]))
		case err != nil:
			t.noteGap(fmt.Errorf("%s may have saved messages, but does not answer: %w", asked[i], err))
		}
	}
	for _, host := range hostsWithoutBroker(s, asked) {
		t.noteGap(fmt.Errorf("%s may have messages to save or send, but its broker has not returned", host))
	}
	return slices.Concat(lists...), groups, nil
}

// hostsWithoutBroker returns the hosts of a cluster that have none of its known brokers. A revival removes the lost
// brokers from all lists, so their hosts are known only by their controllers. One that was replaced has left the
// list of name servers.
func hostsWithoutBroker(s *status.Status, brokers []string) (hosts []string) {
	for _, q := range s.Quorums {
		for _, addr := range q.Excluded {
			isOnHost := func(n status.NameServerStatus) bool {
				return adminclient.HostOf(n.Addr) == adminclient.HostOf(addr)
			}
			if slices.ContainsFunc(s.NameServers, isOnHost) {
				hosts = append(hosts, adminclient.HostOf(addr))
			}
		}
		for _, m := range q.Members {
			if host := adminclient.HostOf(m.Addr); m.ID == cluster.ControllerID(host) { // castor server runs it.
				hosts = append(hosts, host)
			}
		}
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool {
		return slices.ContainsFunc(brokers, func(addr string) bool { return adminclient.HostOf(addr) == host })
	})
}
