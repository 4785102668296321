package status

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// lateAfter is the time without an announcement after which a proxy that does not answer either is down.
const lateAfter = 3 * adminext.ProxyInterval

// proxyTimeout bounds the question whether a proxy answers.
const proxyTimeout = 2 * time.Second

// ProxyStatus describes a proxy that has announced itself and has not stopped in order.
type ProxyStatus struct {
	Name string `json:"name"` // Its proxyName and port.
	// Addr is where it was looked for. It is empty if the proxy cannot be reached from the tool's network.
	Addr     string `json:"addr,omitempty"`
	Version  string `json:"version,omitempty"`
	SilentMs int64  `json:"silentMs"` // The time since its last announcement.
	Answers  bool   `json:"answers"`
	Down     bool   `json:"down"`
	NotReady string `json:"notReady,omitempty"`
	Drained  bool   `json:"drained,omitempty"`
	// Error is why it does not answer. That is no fault while it announces itself, because only
	// clients need to reach it.
	Error string `json:"error,omitempty"`
	// Probed means that probes have passed through it. If one has failed, NotReady says why.
	Probed bool    `json:"probed,omitempty"`
	Pod    pod.Pod `json:"pod,omitzero"`
	// InKubernetes is also set for a release that does not name its pod.
	InKubernetes bool `json:"-"`
}

// ForgetCommand returns the command that ends the alert about the proxy.
func (p ProxyStatus) ForgetCommand() string {
	return cmdline.Build("mqadmin forgetProxy -p %s", p.Name).String()
}

// heardReport is the newest report of a process, and the broker that has it.
type heardReport struct {
	adminext.ProcessReport
	broker string
}

// newestReports returns the newest report of each mirror and proxy that any broker has, sorted by name.
func (s *survey) newestReports() []heardReport {
	newest := map[string]heardReport{}
	for _, b := range s.brokers {
		for _, r := range b.alerts.Processes {
			if other, ok := newest[r.Kind+r.Instance]; !ok || r.AgeMs < other.AgeMs {
				newest[r.Kind+r.Instance] = heardReport{r, b.Addr}
			}
		}
	}
	return slices.SortedFunc(maps.Values(newest), func(a, b heardReport) int {
		return cmp.Or(cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.Kind, b.Kind))
	})
}

func (s *survey) knownProxies() (list []*ProxyStatus) {
	for _, r := range s.newestReports() {
		if r.Kind != "proxy" || r.Stopped {
			continue
		}
		p := &ProxyStatus{Name: r.Instance, SilentMs: r.AgeMs, Drained: s.isDrained(r.Instance)}
		p.Down = r.AgeMs > maxSilence.Milliseconds()
		if r.Proxy != nil {
			p.Version = adminclient.ServerVersion(r.Proxy.Version)
			p.NotReady = r.Proxy.NotReady
			p.Pod, _ = pod.Parse(r.Proxy.Pod)
			p.InKubernetes = r.Proxy.Transient || p.Pod.Name != ""
		}
		if r.Proxy != nil && s.listener() == "" {
			p.Addr = ProxyAddr(r.Proxy, r.broker)
		}
		list = append(list, p)
	}
	return list
}

// groupsOfProxy returns the sorted names of the broker groups to which a proxy has announced itself.
func (s *survey) groupsOfProxy(name string) (groups []string) {
	isProxy := func(r adminext.ProcessReport) bool { return r.Kind == "proxy" && r.Instance == name }
	for _, b := range s.brokers {
		if slices.ContainsFunc(b.alerts.Processes, isProxy) {
			groups = append(groups, b.Name)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// ProxyAddr returns the address at which a tool that reaches the broker may reach the proxy, or "".
func ProxyAddr(p *adminext.Proxy, broker string) string {
	host, port, err := net.SplitHostPort(p.Listen)
	switch {
	case err != nil, host != "" && isLoopback(host) && !isLoopback(broker):
		return ""
	case host == "" && isLoopback(p.IP): // It runs beside the broker.
		host = adminclient.HostOf(broker)
	}
	return net.JoinHostPort(cmp.Or(host, p.IP), port)
}

func visitProxy(ctx context.Context, c *adminclient.Client, p *ProxyStatus) {
	// The address of a proxy that is long gone may belong to another, and each status would wait for it.
	if p.Addr == "" || p.Down || p.Drained {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proxyTimeout)
	defer cancel()
	err := c.Answers(ctx, p.Addr)
	p.Answers = err == nil
	p.Error = errorText(err)
	p.Down = err != nil && p.SilentMs > lateAfter.Milliseconds()
}

func (f *findings) findInProxy(p *ProxyStatus) {
	switch {
	case p.Drained:
	case p.Down:
		f.add(adminext.ProcessDown, "proxy "+p.Name, "", 0)
	case p.NotReady != "":
		f.add(adminext.ProcessNotReady, "proxy "+p.Name, p.NotReady, 0)
	}
}
