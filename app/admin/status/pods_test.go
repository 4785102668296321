package status

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheHostOfAPodIsItsNode(t *testing.T) {
	w := newWatched()
	w.health.Pod = check.Must(pod.Parse("mq/namesrv-0/node"))
	w.second.Pod = check.Must(pod.Parse("mq/controller-1/node"))
	w.info["b1"][pod.Field] = "mq/a-0/node"
	proxy := &adminext.Proxy{Pod: "mq/proxy-x/node", NotReady: "why"}
	w.hears("b1", adminext.ProcessReport{Kind: "proxy", Instance: "p:1", Proxy: proxy})
	s := check.Must(Read(t.Context(), newClient(w, "ns", "service"), Options{}))
	var names []string
	for _, h := range s.Hosts {
		for _, p := range h.Parts {
			if h.Name == "node" {
				names = append(names, p.Pod.Name)
			}
		}
	}
	check.Equal(t, "pods", strings.Join(names, " "), "namesrv-0 controller-1 a-0 proxy-x")
	check.Equal(t, "the alert's data", brief(s), "ProcessNotReady proxy p:1|why")
	check.Equal(t, "its words", s.Alerts[0].Summary.Text, "proxy p:1 (pod/proxy-x node/node) is not ready: why.")
}
