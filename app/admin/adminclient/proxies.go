package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// ForgetProxies makes the brokers forget the proxies with a proxyName, a NAME:PORT or an IP address, or the
// mirror with an instance name, and returns how many it has found.
// One that still runs announces itself again.
// The client sends the brokers the announcement of an orderly stop on their behalf. The status
// believes the newest announcement that any broker has, so a broker that cannot be reached is no
// error as long as another one answers.
func (c *Client) ForgetProxies(ctx context.Context, name string) (found int, _ error) {
	brokers, err := c.Brokers(ctx, "")
	if err != nil {
		return 0, err
	}
	answers := make([]*adminext.Conditions, len(brokers))
	errs := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		r, err := c.Call(ctx, b.Addr, request{Code: code.GetAlertConditions})
		answers[i], errs[i] = cluster.Body[adminext.Conditions](r, err)
	})
	var reached []string
	stops := map[string]request{}
	for i, b := range brokers {
		if rc := Code(errs[i]); rc != 0 && rc != code.RequestCodeNotSupported {
			return 0, fmt.Errorf("list the proxies: %w", errs[i])
		}
		if errs[i] != nil {
			continue
		}
		reached = append(reached, b.Addr)
		for _, r := range answers[i].Processes {
			if stop, isNamed := stopOf(name, r); isNamed && !r.Stopped {
				stops[r.Instance] = stop
			}
		}
	}
	if len(reached) == 0 {
		return 0, errors.Join(append([]error{errors.New("no broker lists its proxies")}, errs...)...)
	}
	return len(stops), ForEach(reached, func(addr string) error {
		for _, stop := range stops {
			if err := c.Do(ctx, addr, stop); err != nil {
				return err
			}
		}
		return nil
	})
}

// stopOf returns the request by which a process tells of its stop, and reports whether a name stands for it.
func stopOf(name string, r adminext.ProcessReport) (_ request, isNamed bool) {
	if r.Kind != "proxy" {
		stop := adminext.ProcessReport{Instance: r.Instance, Job: r.Job, Stopped: true}
		return request{Code: code.ReportMirror, Body: fastjson.Marshal(&stop)}, name == r.Instance
	}
	host, port, _ := net.SplitHostPort(r.Instance)
	number, _ := strconv.Atoi(port)
	stop := adminext.Proxy{Host: host, Port: number, Stopped: true}
	return request{Code: code.AnnounceProxy, Body: fastjson.Marshal(&stop)}, namesProxy(name, r)
}

func namesProxy(name string, r adminext.ProcessReport) bool {
	if _, _, err := net.SplitHostPort(name); err == nil {
		return name == r.Instance
	}
	isItsIP := r.Proxy != nil && HostOf(name) == r.Proxy.IP
	return HostOf(name) == HostOf(r.Instance) || isItsIP
}

// RunningProxies returns the newest announcement that some brokers have of each proxy, sorted by name.
// It fails if no broker lists its proxies.
func (c *Client) RunningProxies(ctx context.Context, addrs []string) ([]adminext.Proxy, error) {
	lists := make([][]adminext.Proxy, len(addrs))
	errs := make([]error, len(addrs))
	cluster.Parallel(addrs, func(i int, addr string) { lists[i], errs[i] = c.Proxies(ctx, addr) })
	if !slices.Contains(errs, nil) {
		return nil, cmp.Or(errs...)
	}
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b adminext.Proxy) int {
		return cmp.Or(cmp.Compare(a.Name(), b.Name()), cmp.Compare(b.SeenMs, a.SeenMs))
	})
	return slices.CompactFunc(all, func(a, b adminext.Proxy) bool { return a.Name() == b.Name() }), nil
}
