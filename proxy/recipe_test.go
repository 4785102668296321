package proxy_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// The recipes of the manual run on processes, because the command decides local mode.
func TestTheRecipesForAccessControlRefuseNoRequest(t *testing.T) {
	t.Parallel()
	for name, local := range map[string]bool{"separate proxy": false, "local proxies": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, local)
			s.protect()
			s.changeInnerUser()
			s.load.finish()
			for _, app := range s.load.apps {
				err := app.session(t.Context(), auth.Credentials{}, func() bool { return false })
				check.Equal(t, fmt.Sprint(app.name, " without a signature: ", err), isRefusal(err), true)
			}
		})
	}
}

const innerKey = "innerClientAuthenticationCredentials"

// protect follows "Protecting a running cluster".
func (s *site) protect() {
	s.roll("1. Add the two users, without the checks.", keys{
		"initAuthenticationUser": `{"username":"root","password":"pw"}`,
		innerKey:                 `{"accessKey":"inner","secretKey":"pw"}`,
	})

	s.step("2. Create the other users and their ACLs, and let the applications sign.")
	s.castor(s.quote("user create shop -password-file - -produce 'orders*' -consume 'orders*' -group shop"))
	s.load.user.Store(new(login("shop")))
	s.load.awaitProgress()

	s.roll("3. Add the two checks and `authLogOnly=true`.",
		keys{"authenticationEnabled": "true", "authorizationEnabled": "true", "authLogOnly": "true"})
	s.roll("4. Remove `authLogOnly`.", keys{"authLogOnly": ""})
}

func (s *site) changeInnerUser() {
	s.step("1. Create a second super user")
	s.castor(s.quote("user create inner2 -super -password-file FILE"))
	s.roll("2. Put it into `"+innerKey+"` of all brokers and proxies, and restart them.",
		keys{innerKey: `{"accessKey":"inner2","secretKey":"pw"}`})
	s.step("3. Delete the old one")
	s.castor(s.quote("user delete inner"))
	time.Sleep(1500 * time.Millisecond) // A proxy reloads the users every second.
	s.load.awaitProgress()
	s.expectNoRefusalsLogged()
	for _, b := range s.brokers {
		check.Eventually(s.T, b.Name+" refuses the old user", func() bool {
			_, err := s.cluster.As("inner", "pw").Call(b.Addr, code.GetBrokerConfig, nil, nil)
			return isRefusal(err)
		})
	}
}

// site is a group of two replicas and a group of one, with their proxies and applications.
type site struct {
	*testing.T
	cluster          *testcluster.Cluster
	servers, brokers []*server
	load             *load
	manual           string
}

// server is a broker, a proxy, or both.
type server struct {
	*testcluster.Process
	group     string // Empty for a separate proxy.
	proxyKeys keys   // Nil without a proxy.
}

var groups = []string{dev.Group, "broker-b"}

func startSite(t *testing.T, local bool) *site {
	s := &site{T: t, cluster: testcluster.Start(t, testcluster.Options{Controllers: 1})}
	for _, page := range []string{"../docs/deploy/security.md", "../docs/deploy/daemons.md"} {
		s.manual += string(check.Must(os.ReadFile(page)))
	}
	for i, group := range []string{groups[0], groups[0], groups[1]} {
		s.brokers = append(s.brokers, &server{group: group, Process: testcluster.NewProcess(t, "broker",
			fmt.Sprint("broker", i), keys{
				"brokerName": group, "namesrvAddr": s.cluster.Names,
				"enableControllerMode": "true", "controllerAddr": s.cluster.Controllers[0],
			})})
	}
	s.servers = slices.Clone(s.brokers)
	proxies := s.brokers
	if !local {
		proxies = []*server{{Process: testcluster.NewProcess(t, "proxy", "proxy", nil)}}
		s.servers = slices.Insert(s.servers, 2, proxies...) // It is neither ahead of all brokers nor behind them.
	}
	s.load = newLoad(t)
	for _, p := range proxies {
		addr := check.Must(freeport.Addrs(1))[0]
		host, port, _ := strings.Cut(addr, ":")
		p.proxyKeys = keys{
			"namesrvAddr": s.cluster.Names, "bindAddress": host, "grpcServerPort": port, "remotingListenPort": "-1",
			"grpcClientConsumerMinLongPollingTimeoutMillis": "0", "minInvisibleTimeMillsForRecv": "0",
		}
		if p.Args = []string{"-pc", filepath.Join(p.Dir, "proxy.json")}; local {
			p.Args = append(p.Args, "--enable-proxy")
		}
		s.load.addGRPC("gRPC at "+p.Name, addr)
		s.load.addRemoting("remoting at the proxy of "+p.Name, addr, groups...)
	}
	for _, p := range s.servers {
		s.launch(p)
	}
	for _, b := range s.brokers {
		s.load.addRemoting("remoting at "+b.Name, b.Addr, b.group)
	}
	s.cluster.AwaitInSync(2)
	for _, app := range s.load.apps {
		for _, b := range s.brokers[1:] {
			check.Succeeds(t, func() error {
				_, err := s.cluster.Call(b.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic(app.topic, 1), nil)
				return err
			}, testcluster.NotListening, testcluster.NoMaster)
			// A gRPC consumer would otherwise begin near the end.
			s.cluster.Served(b.Addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"shop"}`))
			s.cluster.Served(b.Addr, code.UpdateConsumerOffset, testcluster.Commit(shop, app.topic, 0, 0), nil)
		}
	}
	s.load.start()
	return s
}

func (s *site) launch(p *server) {
	if p.proxyKeys != nil {
		check.NoError(s.T, os.WriteFile(p.Args[1], check.Must(json.Marshal(p.proxyKeys)), 0o600))
	}
	if p.Launch(testcluster.Binary(s.T)); p.group != "" {
		p.AwaitLog("boot success", 1)
	}
}

// quote returns a text that the manual must contain.
func (s *site) quote(text string) string {
	s.Helper()
	check.Equal(s.T, "the manual says "+text, strings.Contains(s.manual, text), true)
	return text
}

func (s *site) step(text string) { s.Log(s.quote(text)) }

// roll restarts one server at a time with changed keys. An empty value removes a key. A local proxy
// must take the keys from its broker.
func (s *site) roll(step string, change keys) {
	s.step(step)
	for _, p := range s.servers {
		own := p.Conf
		if p.group == "" {
			own = p.proxyKeys
		}
		maps.Copy(own, change)
		maps.DeleteFunc(own, func(_, value string) bool { return value == "" })
		p.End(syscall.SIGTERM)
		if s.launch(p); p.group == dev.Group {
			ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
			check.NoError(s.T, s.cluster.AwaitSet(ctx, s.cluster.Transport, 2))
			cancel()
		}
		s.load.awaitProgress()
	}
	s.expectNoRefusalsLogged()
}

var refusalLine = regexp.MustCompile(`(?m)^.*request (would be )?refused.*$`)

// expectNoRefusalsLogged also covers the requests whose outcome no application sees: those between
// servers, and the heartbeats that a proxy sends for its clients.
func (s *site) expectNoRefusalsLogged() {
	s.Helper()
	for _, p := range s.servers {
		for _, line := range refusalLine.FindAllString(p.Log(), -1) {
			if !strings.Contains(line, s.quote(code.GetBrokerHAStatus.String())) {
				s.Fatalf("%s: %s", p.Name, line)
			}
		}
	}
}

// castor runs a command line. Standard input and FILE hold the password.
func (s *site) castor(line string) {
	s.Helper()
	dir := s.TempDir()
	check.NoError(s.T, os.WriteFile(filepath.Join(dir, "FILE"), []byte("pw\n"), 0o600))
	words := strings.Fields(strings.ReplaceAll(line, "'", "") + " -n " + s.cluster.Names)
	cmd := exec.CommandContext(s.Context(), testcluster.Binary(s.T), words...)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader("pw\n")
	cmd.Env = []string{"HOME=" + dir, "ROCKETMQ_ACCESS_KEY=root", "ROCKETMQ_SECRET_KEY=pw"}
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "take the change over") {
		s.Fatalf("castor %s: %v\n%s", line, err, out)
	}
}
