package member

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/controller"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestMain(m *testing.M) {
	// they serve the process
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/cloudwego/netpoll.(*defaultPoll).Wait"))
}

// silence is the heartbeat timeout.
const silence = 3 * time.Second

// networkOf returns the network of a new process. The test must run in virtual time.
func networkOf(t *testing.T) *simnet.Endpoint { return simnet.Of(t).Endpoint(simnet.Loopback) }

// transportOf returns the settings of a client or a server on the test's network.
func transportOf(t *testing.T) *remoting.TLS {
	plain := check.Must(remoting.NewTLS(conf.TLS{TLSServerMode: "disabled"}, vfs.OS{}, clock.Real{}, zap.NewNop()))
	plain.UseNetwork(networkOf(t))
	return plain
}

// newServer returns a server on a free port of the test's network.
func newServer(t *testing.T, routes []remoting.Route) *remoting.Server {
	cfg := remoting.ServerConfig{Addr: "127.0.0.1:0", Cluster: transportOf(t)}
	return check.Must(remoting.NewServer(cfg, remoting.NewRouter(zap.NewNop(), routes), zap.NewNop()))
}

func freeAddrs(t *testing.T, n int) (addrs []string) {
	for range n {
		ln := check.Must(networkOf(t).Listen("127.0.0.1:0"))
		addrs = append(addrs, ln.Addr().String())
		check.NoError(t, ln.Close())
	}
	return addrs
}

// controllers are a quorum in this process.
type controllers struct {
	t     *testing.T
	addrs []string
	dirs  []string
	nodes []*controller.Server
	runs  []*lifecycle.Group
	since time.Time // when one of them leads
}

func startControllers(t *testing.T, n int) *controllers {
	t.Helper()
	c := &controllers{t: t, addrs: freeAddrs(t, n), nodes: make([]*controller.Server, n), runs: make([]*lifecycle.Group, n)}
	for i := range n {
		c.dirs = append(c.dirs, t.TempDir())
		c.start(i)
	}
	t.Cleanup(func() {
		for i := range n {
			c.stop(i)
		}
	})
	c.leader()
	c.since = time.Now()
	return c
}

func (c *controllers) start(i int) {
	c.t.Helper()
	var peers []string
	for k, addr := range c.addrs {
		peers = append(peers, fmt.Sprintf("n%d-%s", k, addr))
	}
	cfg := conf.Default[conf.Controller]()
	cfg.BindAddress, cfg.ControllerDLegerGroup = "127.0.0.1", "group1"
	cfg.ControllerDLegerPeers, cfg.ControllerDLegerSelfId = strings.Join(peers, ";"), fmt.Sprintf("n%d", i)
	cfg.ControllerStorePath, cfg.ConfigStorePath = filepath.Join(c.dirs[i], "DLedgerController"), "/controller.properties"
	s, err := controller.New(cfg, controller.Options{
		Log: zap.NewNop(), Clock: clock.Real{}, FS: vfs.NewMem(clock.Real{}), Net: networkOf(c.t),
	})
	check.NoError(c.t, err)
	c.nodes[i], c.runs[i] = s, lifecycle.New(context.Background())
	c.runs[i].Go("controller", s.Run)
}

// stop ends a controller; stopping it again does nothing.
func (c *controllers) stop(i int) {
	if err := c.runs[i].Stop(); err != nil {
		c.t.Error(err)
	}
}

// leader waits for the one that leads.
func (c *controllers) leader() (lead int) {
	c.t.Helper()
	check.Eventually(c.t, "a controller leads", func() bool {
		lead = slices.IndexFunc(c.nodes, func(s *controller.Server) bool { return s.Status().Leading })
		return lead >= 0
	})
	return lead
}

// peer is a broker with a member, and nothing else.
type peer struct {
	*Member
	t      *testing.T
	cfg    Config
	fs     vfs.FS
	client *remoting.Client
	served *lifecycle.Group
	run    *lifecycle.Group
	least  atomic.Int32
	torn   atomic.Bool

	mu     sync.Mutex
	roles  []Role
	vitals Vitals
}

func (p *peer) Vitals() Vitals {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.vitals
}

func (p *peer) SetRole(r Role) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.roles = append(p.roles, r)
	if p.Member != nil {
		p.Look() // Its report has changed.
	}
}

// report is that of a replica which stops following as soon as it is told.
func (p *peer) report() election.Report {
	v := p.Vitals()
	end := election.Position{Epoch: max(v.Epoch, 0), End: v.MaxOffset}
	r := election.Report{Log: end, Continuous: true, Level: format.Current}
	if role := p.told(); role.Master == 0 {
		r.Sealed = role.Epoch
	}
	return r
}

// told returns the last role.
func (p *peer) told() (last Role) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.roles); n > 0 {
		last = p.roles[n-1]
	}
	return last
}

// startPeer starts a broker, on the disk of another one if fs is not nil.
func startPeer(t *testing.T, addrs []string, fs vfs.FS, options ...func(*Member)) *peer {
	t.Helper()
	if fs == nil {
		fs = vfs.NewMem(clock.Real{})
	}
	p := &peer{
		t: t, fs: fs, client: transportOf(t).NewClient(nil), vitals: Vitals{Epoch: -1, MaxOffset: 100, Healthy: true},
		served: lifecycle.New(context.Background()), run: lifecycle.New(context.Background()),
	}
	p.least.Store(2)
	routes := []remoting.Route{{Code: code.NotifyBrokerRoleChanged, Serve: func(r *remoting.Request) error {
		p.Look()
		return r.OK(nil, nil)
	}}}
	srv := newServer(t, routes)
	p.cfg = Config{
		Cluster: "C", Name: "broker-a", Addr: srv.Addr().String(), IdentityFile: path, Controllers: func() []string { return addrs },
		MinInSync: p.least.Load, Priority: func() int32 { return 1 },
		HeartbeatTimeout: silence, AskPeriod: 5 * time.Second,
		Torn: p.torn.Load, Mended: func() { p.torn.Store(false) }, RaiseLevel: func(format.Level) error { return nil },
		Election: Election{
			File: storePath, Report: p.report, Copies: func() int32 { return 0 },
			Listed: func(context.Context) []string { return nil }, Disown: func() error { return nil },
		},
	}
	p.Member = New(p.cfg, p.client, p, fs, clock.Real{}, zap.NewNop())
	for _, option := range options {
		option(p.Member)
	}
	p.served.Go("server", srv.Run)
	p.run.Go("member", p.Run)
	t.Cleanup(p.kill)
	return p
}

// hang makes the broker silent; its connections stay.
func (p *peer) hang() {
	if err := p.run.Stop(); err != nil {
		p.t.Error(err)
	}
}

// kill ends the process as the kernel does: its sockets are closed.
func (p *peer) kill() {
	if err := p.served.Stop(); err != nil {
		p.t.Error(err)
	}
	p.client.Close()
	p.hang()
}

// agree waits until all know one master in an epoch above after, and returns their role.
func agree(t *testing.T, after int32, peers ...*peer) (r Role) {
	t.Helper()
	told := make([]Role, len(peers))
	check.Eventually(t, "all agree on a master", func() bool {
		r = peers[0].told()
		for i, p := range peers {
			got := p.told()
			told[i] = got
			if got.Master == 0 || got.Epoch <= after || got.Epoch != r.Epoch || got.SetEpoch != r.SetEpoch {
				return false
			}
		}
		return true
	})
	for _, got := range told {
		if got.Master != r.Master || got.MasterAddr != r.MasterAddr || !slices.Equal(got.SyncStateSet, r.SyncStateSet) {
			t.Errorf("%+v and %+v in one epoch", got, r)
		}
	}
	return r
}

// tell sends a request to the first controller, which must accept it.
func tell(t *testing.T, addrs []string, rc code.Request, h header.Appender) {
	t.Helper()
	client := transportOf(t).NewClient(nil)
	defer client.Close()
	if r, err := client.Call(t.Context(), addrs[0], rc, h, nil); err != nil || r.Err() != nil {
		t.Fatalf("%s: %v, %v", rc, r, err)
	}
}

// takeFirstID applies for the id 1 as one of Apache's brokers does.
func takeFirstID(t *testing.T, addrs []string, checkCode string) {
	t.Helper()
	tell(t, addrs, code.ControllerApplyBrokerID, &header.ApplyBrokerIdRequest{
		ClusterName: "C", BrokerName: "broker-a", AppliedBrokerID: 1, RegisterCheckCode: checkCode,
	})
}

// withID returns the one that has the id, and the others.
func withID(id int64, peers ...*peer) (one *peer, others []*peer) {
	for _, p := range peers {
		if p.ID() == id {
			one = p
		} else {
			others = append(others, p)
		}
	}
	return one, others
}

// trio starts three brokers that agree, with all of them in sync.
func trio(t *testing.T, addrs []string, options ...func(*Member)) (r Role, master *peer, others []*peer) {
	t.Helper()
	var all []*peer
	for range 3 {
		all = append(all, startPeer(t, addrs, nil, options...))
	}
	r = agree(t, 0, all...)
	master, others = withID(r.Master, all...)
	ids := []int64{all[0].ID(), all[1].ID(), all[2].ID()}
	check.Eventually(t, "the set can grow", func() bool { // once all controllers have heard all brokers
		grown, err := master.alter(r, ids...)
		if err == nil {
			r = grown
		}
		return err == nil
	})
	agree(t, 0, all...)
	return r, master, others
}

func (p *peer) alter(r Role, set ...int64) (Role, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 30*time.Second)
	defer cancel()
	return p.Reconfigure(ctx, Role{Epoch: r.Epoch, SetEpoch: r.SetEpoch, SyncStateSet: set, Rule: p.known().Rule}, nil)
}
