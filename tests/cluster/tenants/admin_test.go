package tenants

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// door is a place at which a client can send requests.
type door string

const (
	atMaster      door = "the master"
	atFollower    door = "a follower"
	atKeeper      door = "the port keeper"
	atSecondGroup door = "the second broker group"
	atProxy       door = "a proxy"
	atGRPC        door = "a proxy's gRPC"
	atNames       door = "a name server"
	atConsole     door = "the console"
)

func (c *cluster) masterHost() string { return hosts[c.master.Load()] }

// followerHost is the host whose follower and proxy both teams use.
func (c *cluster) followerHost() string { return hosts[(int(c.master.Load())+1)%len(hosts)] }

func (c *cluster) addrOf(d door) string {
	switch d {
	case atMaster:
		return c.addr(c.masterHost(), brokerPort)
	case atFollower:
		return c.addr(c.followerHost(), brokerPort)
	case atKeeper:
		return c.addr(hosts[0], keeperPort)
	case atSecondGroup:
		return c.addr(hosts[0], secondPort)
	case atNames:
		return c.addr(c.followerHost(), namesPort)
	case atConsole:
		return c.addr(hosts[0], consolePort)
	default:
		return c.addr(c.followerHost(), proxyPort)
	}
}

// ask sends a request as the administrator.
func (c *cluster) ask(d door, f frame) (*answer, error) {
	addr := c.addrOf(d)
	to, err := c.adminConns.get(addr, func() (*conn, error) {
		return dial(c.tls, otherTeamsAddress, addr, func(*conn, *answer) {})
	})
	if err != nil {
		return nil, err
	}
	return to.call(f.signed(c.admin))
}

// order repeats a request of the administrator until it is served.
func (c *cluster) order(d door, f frame) {
	c.await(code.Request(f.code).String(), func() error {
		a, err := c.ask(d, f)
		if err == nil && a.status() != code.Success {
			return fmt.Errorf("%s answers %v", d, a)
		}
		return err
	})
}

// await ends the test if attempt does not succeed in time.
func (c *cluster) await(what string, attempt func() error) {
	deadline := time.Now().Add(timeout)
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(deadline) {
			c.t.Fatalf("waiting for %s: %v\n%s", what, err, c.endsOfLogs())
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// replicas returns the addresses of a broker group by their ids, as far as a name server knows them.
func (c *cluster) replicas(group string) map[int64]string {
	var info body.ClusterInfo
	if a, err := c.ask(atNames, frameOf(code.GetBrokerClusterInfo, nil, nil)); err == nil {
		_ = fastjson.Unmarshal(a.Body, &info) // The callers wait for what they need.
	}
	return info.BrokerAddrTable[group].BrokerAddrs
}

// checkReplicas learns the master. It fails unless both broker groups have one, and all hosts are ready and in sync.
func (c *cluster) checkReplicas() error {
	master := slices.Index(c.onAllHosts(brokerPort), c.replicas(mainGroup)[0])
	if master < 0 || c.replicas(secondGroup)[0] == "" {
		return fmt.Errorf("the routes have %v and %v", c.replicas(mainGroup), c.replicas(secondGroup))
	}
	c.master.Store(int32(master))
	for _, addr := range c.onAllHosts(metricsPort) {
		if _, err := fetch(addr, "/readyz"); err != nil {
			return err
		}
	}
	page, err := fetch(c.addr(c.masterHost(), metricsPort), "/metrics")
	isMaster := sumOf(page, "rocketmq_go_acknowledging", "") == 1
	if inSync := sumOf(page, "rocketmq_go_sync_state_set_size", ""); err == nil && (!isMaster || inSync < 3) {
		return fmt.Errorf("%s is the master: %t, with %v replicas in sync", c.masterHost(), isMaster, inSync)
	}
	return err
}

// switchMaster elects the follower that the teams use.
func (c *cluster) switchMaster() {
	next, attempts := c.addrOf(atFollower), 0
	c.await("the election", func() (err error) {
		replicas := c.replicas(mainGroup)
		if replicas[0] == next {
			return nil
		}
		attempts++ // Only the leader of the controllers takes the order.
		for id, addr := range replicas {
			if addr == next {
				err = c.castor("admin", "electMaster", "-a", c.addr(hosts[attempts%len(hosts)], controllerPort),
					"-c", ownCluster, "-bn", mainGroup, "-b", strconv.FormatInt(id, 10))
			}
		}
		return fmt.Errorf("the routes have %v after: %w", replicas, err)
	})
	c.await("the replicas", c.checkReplicas)
}

// resendDeadLetters publishes the first team's dead letters in the topics from which they have come.
func (c *cluster) resendDeadLetters() {
	for _, group := range []string{firstGroup, twinGroup} {
		// The command fails if it leaves a letter out, or finds none.
		_ = c.castor("deadletter", "resend", group, "-all", "-to-topic", "-yes")
	}
}
