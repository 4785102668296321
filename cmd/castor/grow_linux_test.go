package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// hostCluster runs the hosts of castor init.
type hostCluster struct{ *cluster }

// startHost returns a function that stops the host.
func (c hostCluster) startHost(host string) (stop func()) { return c.startHostIn("cluster", host) }

// startHostIn is startHost for a copy of the cluster's folder.
func (c hostCluster) startHostIn(dir, host string) (stop func()) {
	cmd := c.shell(fmt.Sprintf("exec ./castor server -c %s/%s/castor.conf >%[2]s.log 2>&1", dir, host))
	check.NoError(c.t, cmd.Start())
	stop = func() { _, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait() }
	c.t.Cleanup(stop)
	return stop
}

// await repeats a line until it succeeds. It has castor, with the cluster's profile.
func (c hostCluster) await(line string) {
	c.t.Helper()
	var out []byte
	defer func() {
		if c.t.Failed() {
			state, _ := c.shell("CASTOR_PROFILE=cluster/profile ./castor status; tail -n 100 *.log").CombinedOutput()
			c.t.Logf("the last output:\n%s\nthe status and the logs:\n%s", out, state)
		}
	}()
	check.Within(c.t, 2*time.Minute, line, func() bool {
		var err error
		out, err = c.shell(`export CASTOR_PROFILE=cluster/profile PATH="$PWD:$PATH"; ` + line).CombinedOutput()
		if err != nil {
			time.Sleep(300 * time.Millisecond) // The hosts need the processors.
		}
		return err == nil
	})
}

func TestAClusterOfHostsGrowsAndShrinks(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs eight hosts")
	}
	c := hostCluster{install(t)}
	var h []string
	for i := range 8 {
		h = append(h, c.neighbour(i))
	}
	initHosts := func(flags string, hosts ...string) {
		c.run("./castor init "+flags+" "+strings.Join(hosts, " "), 0, "")
	}
	initHosts("-set dataDir=data -set mappedFileSizeCommitLog=8m -set messageIndexEnable=false "+
		"-set console.listen=off -set portKeeperMillis=0 -set watchdogTimeoutMillis=0", h[:3]...)
	initHosts("-group broker-b", h[3:6]...)
	stops := map[string]func(){}
	for _, host := range h[:6] {
		stops[host] = c.startHost(host)
	}
	c.await("castor status | grep -c 'all 3 replicas' | grep -x 2")
	c.await("castor admin updateTopic -b HOST:10911 -t Orders -r 1 -w 1")
	c.await("castor config set fileReservedTime=30d -broker broker-a")
	c.await("castor group add broker-b -yes")
	c.await("castor config get fileReservedTime -broker broker-b | grep 720")
	c.await("castor admin sendMessage -t Orders -b broker-b -i 0 -p kept")
	c.await("castor status | grep -x 'all is well'")
	c.await("castor group retire broker-a -dry-run 2>&1 | grep 'run the name servers'")

	for _, step := range []struct {
		old, next string
		hosts     []string
	}{{h[3], h[6], h[4:7]}, {h[0], h[7], []string{h[1], h[2], h[7]}}} {
		c.await("castor host drain " + step.old)
		stops[step.old]()
		initHosts("", step.hosts...)
		c.startHost(step.next)
		c.await("castor host replace " + step.old + " " + step.next)
		c.await("castor config get namesrvAddr controllerAddr >lists && ! grep -F " + step.old + ": lists")
	}
	c.await("! grep -F " + h[0] + ": cluster/" + h[4] + "/data/profile")
	c.run("timeout 60 ./castor server -c cluster/"+h[3]+"/castor.conf", 1, "was replaced")
	c.await("castor status | grep -x 'all is well'")
	c.await("castor consume Orders -group billing | grep kept")

	c.await("castor group retire broker-b -yes -route-wait 1s && ! ls cluster/" + h[4] + "/castor.conf")
	c.await("test $(grep -l 'cannot start: .*has been retired' *.log | wc -l) = 3")
	c.await("castor status >status && grep -x 'all is well' status && ! grep -F " + h[4] + ": status")
}
