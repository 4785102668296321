package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// published is a fakeCluster whose server x can be reached as out-x. Only the name server can also
// be reached directly.
type published struct {
	*fakeCluster
	t      *testing.T
	report routeext.Listeners
}

func newPublished(t *testing.T) *published {
	p := &published{newFakeCluster(), t, routeext.Listeners{Asked: "outside", Addrs: map[string]string{}}}
	for id, addr := range p.registered {
		p.registered[id], p.report.Addrs[addr] = "out-"+addr, "out-"+addr
	}
	return p
}

func (p *published) AppendFields(w *header.Writer) {
	w.String(routeext.ListenersField, string(check.Must(json.Marshal(p.report))))
}

func (p *published) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	inside, ok := strings.CutPrefix(addr, "out-")
	if !ok && addr != "ns" {
		p.t.Errorf("%v was sent to the inside address %s", rc, addr)
		return nil, errors.New("no route to host")
	}
	r, err := p.fakeCluster.Call(ctx, inside, rc, h, data)
	if err != nil || addr != "out-ns" || rc != code.GetBrokerClusterInfo {
		return r, err
	}
	extended := &remoting.Reply{}
	return extended, extended.Parse(remoting.AppendCommand(nil, &remoting.Command{Flag: 1}, p, r.Body)[4:])
}

func (p *published) status(o Options, nameServers ...string) *Status {
	return check.Must(Read(p.t.Context(), newClient(p, nameServers...), o))
}

func TestStatusThroughANamedListener(t *testing.T) {
	p := newPublished(t)
	problems := func(s *Status) string { return errorText(s.Err()) }
	s := p.status(Options{}, "out-ns")
	if s.Healthy || !s.Groups[0].AcceptsSends || !strings.Contains(problems(s), "listener outside gives no addresses") {
		t.Errorf("without controllers: %+v", s)
	}

	given := Options{Cluster: "C", Controllers: []string{"out-c1", "out-c2", "out-c3"}}
	p.down = []string{"c3"}
	s = p.status(given, "out-ns")
	check.Equal(t, "problems", problems(s), "")
	check.Equal(t, "replicas", len(s.Groups[0].Replicas), 3)
	check.Equal(t, "master", s.Groups[0].Replicas[0].Addr, "out-b1")
	check.Equal(t, "controllers", fmt.Sprint(s.Quorums),
		"[{out-c1 [{n1 out-c1 true   "+adminclient.VersionUnknown+" } { out-c2 false   "+adminclient.VersionUnknown+
			" } { out-c3 false  connection refused  }]  false []}]")

	s = p.status(given, "ns", "out-ns")
	if !strings.Contains(problems(s), "ns does not answer as the listener outside") {
		t.Errorf("with two kinds of listeners: %s", problems(s))
	}

	p.report.Problems = []routeext.AddressProblem{
		{Listener: "vpn", Cluster: "C", Broker: "g", Addr: "b2", Reason: "why"}, {Listener: "vpn", Cluster: "D"},
	}
	check.Equal(t, "problems", problems(p.status(given, "out-ns", "out-ns")),
		"clients of the listener vpn cannot reach g at b2: why")

	delete(p.registered, 3)
	delete(p.report.Addrs, "b3")
	check.Equal(t, "an unregistered replica", p.status(given, "out-ns").Groups[0].Replicas[2].Error,
		"the replica is not registered with the name servers")
}

func TestRequireInside(t *testing.T) {
	p := newPublished(t)
	check.NoError(t, newClient(p, "ns").RequireInside(t.Context()))
	err := newClient(p, "ns", "out-ns").RequireInside(t.Context())
	if err == nil || !strings.Contains(err.Error(), `out-ns is the named listener "outside"`) {
		t.Error(err)
	}
}
