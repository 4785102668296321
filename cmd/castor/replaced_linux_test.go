package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAReplacedHostDoesNotStartAgain(t *testing.T) {
	c := hostCluster{install(t)}
	hosts := []string{c.host, c.neighbour(1), c.neighbour(2), c.neighbour(3)}
	old, next := hosts[0], hosts[3]
	write := func(hosts []string) {
		c.run("./castor init -set dataDir=data -set mappedFileSizeCommitLog=8m -set messageIndexEnable=false "+
			"-set console.listen=off "+strings.Join(hosts, " "), 0, "")
	}
	start, await := c.startHost, c.await
	const castor = "CASTOR_PROFILE=cluster/profile ./castor "
	write(hosts[:3])
	stopOld := start(old)
	stopSecond := start(hosts[1])
	stopThird := start(hosts[2])
	await(castor + "status && test -e cluster/HOST/data/parts/member")
	stopOld()
	await(castor + "status | grep -F 'castor host replace " + old + " NEW'")
	write(hosts[1:])
	stopNext := start(next)
	await("grep -q 'server is ready' " + next + ".log")
	stopNext() // The quorum does not list a new host either, and that must start.
	start(next)
	await(castor + "status | grep -q 'waits to be added'")
	await(castor + "host replace " + old + " " + next)
	c.run(castor+"config get namesrvAddr controllerAddr >lists && ! grep -F "+old+": lists", 0, "")
	// A slow broker may carry out the request with an earlier list after that with the last one.
	c.run(fmt.Sprintf("%sconfig set -yes -address %s:10911 'namesrvAddr=%s:9876' 'controllerAddr=%s:9878'",
		castor, next, strings.Join(hosts, ":9876;"), strings.Join(hosts, ":9878;")), 0, "")
	await(castor + "config get namesrvAddr >lists && ! grep -F " + old + ": lists cluster/" + next + "/data/profile")
	await(castor + "status")
	c.run("timeout 60 ./castor server -c cluster/HOST/castor.conf", 1, "was replaced")
	stopSecond()
	stopThird() // Its service keeps starting it, also while no controller leads.
	c.run("timeout 60 ./castor server -c cluster/HOST/castor.conf", 1, "was replaced")
	c.run("sed -i /^hosts=/d cluster/HOST/castor.conf; timeout 60 ./castor server -c cluster/HOST/castor.conf", 1,
		"second master")
}

func TestTheCheckOfAServerReadsItsSecret(t *testing.T) {
	c := install(t)
	const checkFile = "./castor server -check -c cluster/HOST/castor.conf"
	c.run("./castor init HOST && "+checkFile, 0, "")
	c.run(": >cluster/HOST/cluster.secret; "+checkFile, 1, "clusterSecretFile")
}

func TestAddedHostsCreateNoSecondCluster(t *testing.T) {
	c := install(t)
	h := c.neighbour
	for _, hosts := range [][]string{{h(2), h(3), h(4)}, {h(0), h(3), h(4)}, {h(0), h(1), h(4)}} {
		c.run("./castor init -set dataDir=data -set mappedFileSizeCommitLog=8m -set messageIndexEnable=false "+
			"-set console.listen=off "+strings.Join(hosts, " "), 0, "")
	}
	hostCluster{c}.startHost(h(0))
	hostCluster{c}.startHost(h(1))
	check.Within(t, 2*time.Minute, "both say what they wait for", func() bool {
		return c.shell("test $(grep -l 'creates no quorum' *.log | wc -l) = 2").Run() == nil
	})
	c.run("grep addedHosts HOST.log && ! grep 'server is ready' *.log", 0, "")
}
