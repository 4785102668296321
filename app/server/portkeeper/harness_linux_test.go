package portkeeper

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const testTimeout = 30 * time.Second

// TestMain lets the test binary act as the keeper and as a small broker.
func TestMain(m *testing.M) {
	switch os.Args[len(os.Args)-1] {
	case Command:
		check.Must(0, Main())
	case "stub":
		var s stub
		check.Must(0, json.Unmarshal([]byte(os.Args[1]), &s))
		s.main()
	default:
		os.Exit(m.Run())
	}
}

// stub is a broker process that answers a send with an echo and holds pulls.
type stub struct {
	Name, Addr string
	Replicas   []string
	Keep       time.Duration
	Master     bool
	TLSMode    remoting.TLSMode
	Keys       conf.TLS

	certs *remoting.TLS
	cmd   *exec.Cmd
}

// echo describes a send and its connection as the stub sees them.
type echo struct {
	Name, Peer, Heartbeat, Body string
	Pulls                       int64
	Kept, MayRepresent          bool
}

func (s *stub) Peers(context.Context) ([]string, error) { return s.Replicas, nil }
func (s *stub) SyncStateSetEpoch() int32                { return 1 }
func (s *stub) ProxyPolicy() membership.ProxyPolicy     { return s.certs.ProxyPolicy() }

func (s *stub) main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, unix.SIGTERM)
	log := zap.NewNop()
	ports := NewPorts(Config{Keep: s.Keep}, log)
	var pulls atomic.Int64
	held := make(chan remoting.Ticket, 100)
	router := remoting.NewRouter(log, []remoting.Route{
		{Code: code.HeartBeat, Serve: func(r *remoting.Request) error {
			r.Conn.Data.Store(string(r.Body))
			return r.OK(nil, nil)
		}},
		{Code: code.SendMessage, Serve: func(r *remoting.Request) error {
			heartbeat, _ := r.Conn.Data.Load().(string)
			kept := len(r.Body) == 0 && s.Keep > 0 && len(ports.guards) == 0 && ports.listeners[0].Kept()
			e := echo{s.Name, r.Conn.RemoteAddr(), heartbeat, string(r.Body), pulls.Load(), kept, r.Conn.MayRepresent()}
			return r.OK(nil, check.Must(json.Marshal(e)))
		}},
		{Code: code.PullMessage, Serve: func(r *remoting.Request) error {
			held <- r.Park()
			pulls.Add(1)
			return nil
		}},
		{Code: code.GetBrokerHAStatus, Serve: func(r *remoting.Request) error {
			return r.OK(nil, fmt.Appendf(nil, `{"master":%v}`, s.Master))
		}},
	})
	s.Keys.TLSServerMode = "permissive"
	s.certs = check.Must(remoting.NewTLS(s.Keys, vfs.OS{}, clock.Real{}, log))
	cfg := remoting.ServerConfig{Addr: s.Addr, Ports: ports, TLS: s.certs.Server, Mode: s.TLSMode, Cluster: s.certs}
	cfg.Public = func(code.Request) bool { return true }
	cfg.ReleasePolls = func() {
		for len(held) > 0 {
			ticket := <-held
			ticket.Reply(code.ServiceNotAvailable, "released", nil, nil)
		}
	}
	server := check.Must(remoting.NewServer(cfg, router, log))
	serving, keeping := lifecycle.New(context.Background()), lifecycle.New(context.Background())
	serving.Go("server", server.Run)
	keeping.Go("keeper", func(ctx context.Context) error { return ports.Run(ctx, s) })
	fmt.Println(server.Addr())
	<-stop
	server.HandOff()
	check.Must(0, serving.Stop())
	check.Must(0, keeping.Stop())
}

var lastHost atomic.Int32

// start runs a stub. Each gets its own loopback address, so that no other test reuses its port.
func start(t *testing.T, s stub, inherited ...*os.File) *stub {
	t.Helper()
	if s.Addr == "" {
		s.Addr = fmt.Sprintf("127.71.0.%d:0", 1+lastHost.Add(1)%250)
	}
	s.cmd = exec.Command("/proc/self/exe", string(check.Must(json.Marshal(s))), "stub")
	s.cmd.Stderr, s.cmd.ExtraFiles = os.Stderr, inherited
	out := check.Must(s.cmd.StdoutPipe())
	check.Must(0, s.cmd.Start())
	t.Cleanup(func() { s.end(unix.SIGKILL) })
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("%s did not start: %v", s.Name, err)
	}
	s.Addr = strings.TrimSpace(line)
	return &s
}

// keptBy describes a stub whose keeper relays to the given replicas.
func keptBy(replicas ...*stub) stub {
	s := stub{Name: "first", Keep: 2 * testTimeout}
	for _, r := range replicas {
		s.Replicas = append(s.Replicas, r.Addr)
	}
	return s
}

func (s *stub) end(sig unix.Signal) {
	_ = s.cmd.Process.Signal(sig)
	_ = s.cmd.Wait()
}

func (s *stub) dial(t *testing.T, cfg *tls.Config) *remoting.Conn {
	t.Helper()
	client := remoting.NewClient(nil, cfg)
	t.Cleanup(client.Close)
	c, err := client.Conn(t.Context(), s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// client connects and waits until the keeper knows of a client and of the replicas.
func (s *stub) client(t *testing.T, cfg *tls.Config) *remoting.Conn {
	t.Helper()
	c := s.dial(t, cfg)
	check.Eventually(t, "the keeper is informed", func() bool {
		return send(t, c).Kept && len(s.takeoverSockets()) > 0
	})
	return c
}

func (s *stub) takeoverSockets() map[string]bool {
	return takeoverSockets(check.Must(net.ResolveTCPAddr("tcp", s.Addr)))
}

func (s *stub) awaitFreePort(t *testing.T) {
	t.Helper()
	check.Eventually(t, "the port is free", func() bool {
		ln, err := net.Listen("tcp", s.Addr)
		return err == nil && ln.Close() == nil
	})
}

func call(t *testing.T, c *remoting.Conn, rc code.Request, body string) *remoting.Reply {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	r, err := c.Call(ctx, rc, nil, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func send(t *testing.T, c *remoting.Conn) (e echo) {
	t.Helper()
	check.Must(0, json.Unmarshal(call(t, c, code.SendMessage, "").Body, &e))
	return e
}

// pull starts a pull and returns a function that asserts that it was refused, not dropped.
func pull(t *testing.T, c *remoting.Conn) (wantRefused func()) {
	refused := make(chan bool, 1)
	c.Go(code.PullMessage, nil, nil, func(r *remoting.Reply, err error) {
		refused <- err == nil && code.Response(r.Code) == code.ServiceNotAvailable
	})
	return func() {
		t.Helper()
		if check.Eventually(t, "the pull has ended", func() bool { return len(refused) > 0 }); !<-refused {
			t.Error("the pull was not answered with SERVICE_NOT_AVAILABLE")
		}
	}
}
