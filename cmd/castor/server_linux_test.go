package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// singleServer is a castor server with free ports.
type singleServer struct {
	*cluster
	cmd          *exec.Cmd
	names, probe string
}

func newSingleServer(t *testing.T) *singleServer {
	c := install(t)
	port := check.Must(freeport.Range(c.host, 8))
	text := fmt.Sprintf("host=%s\nnamesrv.listenPort=%d\nmetricsPromExporterPort=%d\ngrpcServerPort=%d\n"+
		"console.listen=%[1]s:%[5]d\nbroker.listenPort=%d\nmappedFileSizeCommitLog=8m\nmessageIndexEnable=false\n",
		c.host, port, port+1, port+2, port+3, port+6)
	check.NoError(t, os.WriteFile(filepath.Join(c.dir, "castor.conf"), []byte(text), 0o600))
	return &singleServer{cluster: c, names: fmt.Sprint(c.host, ":", port), probe: fmt.Sprint(c.host, ":", port+1)}
}

func (s *singleServer) start() {
	s.t.Helper()
	cmd := s.shell("exec ./castor server -c castor.conf >server.log 2>&1")
	_ = os.Remove(filepath.Join(s.dir, "server.log"))
	check.NoError(s.t, cmd.Start())
	s.cmd = cmd
	s.t.Cleanup(func() {
		_, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()
		if s.t.Failed() {
			s.t.Log(s.log("server"))
		}
	})
	s.awaitLog("server", "castor server is ready", 1)
}

func (s *singleServer) get(path string) string {
	answer, err := http.Get("http://" + s.probe + path) //nolint:noctx // The server bounds its answer.
	check.NoError(s.t, err)
	defer answer.Body.Close()
	return string(check.Must(io.ReadAll(answer.Body)))
}

// pid returns the process of a part, or 0.
func (s *singleServer) pid(part string) int {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", s.cmd.Process.Pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for child := range strings.FieldsSeq(string(children)) {
			args, _ := os.ReadFile("/proc/" + child + "/cmdline")
			if strings.HasPrefix(string(args), "castor\x00"+part) {
				return check.Must(strconv.Atoi(child))
			}
		}
	}
	return 0
}

func TestServerKeepsItsDataAndItsOtherParts(t *testing.T) {
	s := newSingleServer(t)
	s.start()
	s.run("./mqadmin updateTopic -c DefaultCluster -t T && echo one | ./castor produce T", 0, "")
	s.run("./mqadmin updateBrokerConfig -c DefaultCluster -k portKeeperMillis -v 1234", 0, "")
	s.run("./castor server -c castor.conf", 1, "another castor server uses")
	s.run("(cat castor.conf; echo dataDir=other) >second; ./castor server -c second", 1, "set namesrv.listenPort")

	parser := expfmt.NewTextParser(model.UTF8Validation)
	families := check.Must(parser.TextToMetricFamilies(strings.NewReader(s.get("/metrics"))))
	check.Equal(t, "series of readiness", len(families["rocketmq_go_ready"].GetMetric()), 3)

	names, broker := s.pid("namesrv"), s.pid("broker")
	check.Equal(t, "found", names > 0 && broker > 0, true)
	check.NoError(t, syscall.Kill(broker, syscall.SIGSTOP))
	check.Eventually(t, "the broker is named", func() bool { return strings.Contains(s.get("/readyz"), "broker: no") })
	check.NoError(t, syscall.Kill(broker, syscall.SIGKILL))
	check.Eventually(t, "the host is ready again", func() bool { return s.get("/readyz") == "ok\n" })
	check.Equal(t, "name server", s.pid("namesrv"), names)
	check.Equal(t, "restart", strings.Contains(s.get("/metrics"), `part_restarts_total{part="broker"} 1`), true)

	check.NoError(t, s.cmd.Process.Signal(syscall.SIGTERM))
	check.NoError(t, s.cmd.Wait())
	check.Equal(t, "the name server has ended", syscall.Kill(names, 0), error(syscall.ESRCH))
	s.start()
	s.run("./castor consume T", 0, "one")
	s.run("./mqadmin getBrokerConfig -c DefaultCluster | grep portKeeperMillis", 0, "1234")
	s.run("./castor host drain HOST", 1, "has no controllers")
}

func TestServerWithAMissingFileStartsNothing(t *testing.T) {
	s := newSingleServer(t)
	s.run("echo clusterSecretFile=none >>castor.conf; ./castor server -c castor.conf", 1, "no such file")
}
