package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/controller"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/internal/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/namesrv"
	"github.com/castor-mq/castor/remoting/body"
)

// startControlPlane runs a name server and three controllers, and returns the flags that name them.
func startControlPlane(t *testing.T) string {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, clk, servers := t.TempDir(), clock.Real{}, lifecycle.New(context.Background())
	t.Cleanup(func() { must(servers.Stop()) })
	var addrs, peers []string
	var reserved []net.Listener
	for i := range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(err)
		reserved, addrs = append(reserved, l), append(addrs, l.Addr().String())
		peers = append(peers, fmt.Sprintf("n%d-%s", i, l.Addr()))
	}
	for i, l := range reserved {
		c := conf.Default[conf.Controller]()
		c.BindAddress, c.ControllerDLegerGroup, c.ControllerDLegerPeers = "127.0.0.1", "g", strings.Join(peers, ";")
		c.ControllerDLegerSelfId, c.ControllerStorePath = fmt.Sprint("n", i), fmt.Sprint(dir, "/", i)
		must(l.Close())
		s, err := controller.New(c, controller.Options{Log: zap.NewNop(), Clock: clk, FS: vfs.NewMem(clk)})
		must(err)
		servers.Go("controller", s.Run)
	}
	c := conf.Default[conf.Namesrv]()
	c.BindAddress, c.ListenPort = "127.0.0.1", 0
	s, err := namesrv.New(c, namesrv.Options{Log: zap.NewNop(), Clock: clk, FS: vfs.NewMem(clk)})
	must(err)
	servers.Go("name server", s.Run)
	return fmt.Sprintf("-n %s --controllers %s", s.Addr(), strings.Join(addrs, ";"))
}

func TestElections(t *testing.T) {
	for flags, lost := range map[string]int{
		"--groups 100 --heartbeat 1s --timeout 1h": 34, // Only probes can find these masters dead.
		"--groups 6 --timeout 3s --silent --share": 2,
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			args := strings.Fields("elections --json --seconds 1 " + flags + " " + startControlPlane(t))
			var out strings.Builder
			var r ElectionResult
			status := run(t.Context(), args, &out, &out)
			if json.Unmarshal([]byte(out.String()), &r) != nil || status != 0 || r.Lost != lost || r.Seconds <= 0 {
				t.Fatalf("exit code %d: %s", status, &out)
			}
			if run(t.Context(), args, &out, &out) != 1 || !strings.Contains(out.String(), "has brokers") {
				t.Errorf("a cluster in use was not refused: %s", &out)
			}
		})
	}
}

func TestElectionsDoNotCountAStandIn(t *testing.T) {
	for addrs, elected := range map[string]bool{`"0":"new"`: true, `"0":"new","2":"new"`: false, `"0":"old"`: false} {
		var route body.TopicRouteData
		text := `{"brokerDatas":[{"brokerName":"g","brokerAddrs":{` + addrs + `}}]}`
		check.NoError(t, fastjson.Unmarshal([]byte(text), &route))
		err := checkRoute(&route, 1, map[string]*simReplica{"g": {id: 2, addr: "new"}})
		if (err == nil) != elected {
			t.Errorf("%s: %v", addrs, err)
		}
	}
}
