package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Consumers keep a replica's address until their next route poll.
func TestReplicaOnAnotherGroupsStoreServesNoClient(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := map[string]string{"autoCreateTopicEnable": "true"}
		test, production := startGroup(t, keys), startGroup(t, keys)
		test.master.client.send("T", 0, "of the test cluster")
		production.master.client.send("T", 0, "of production")
		test.replica.stop()
		test.master.stop()

		b := production.replica
		own := b.keys["storePathRootDir"]
		b.keys["storePathRootDir"] = test.master.keys["storePathRootDir"]
		b.restart()
		b.until("the replica knows of the mistake", func() bool {
			err := b.ha.CheckHealth()
			return err != nil && strings.Contains(err.Error(), "another group")
		})
		answer, messages := b.client.pull("G", "T", 0, 0)
		check.Equal(t, "pulled messages", len(messages), 0)
		check.Equal(t, "the answer to a pull", answer, code.ServiceNotAvailable)
		reply := b.client.call(code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: "T"}, nil)
		remark := string(reply.Remark)
		check.Equal(t, remark, strings.Contains(remark, "another group"), true)
		check.Equal(t, "it is ready", b.readiness.Ready() == nil, false)
		b.client.ok(code.GetBrokerRuntimeInfo, nil, nil) // The status must still learn the cause.

		b.keys["storePathRootDir"] = own
		b.restart()
		b.until("the replica serves its own store again", func() bool {
			_, messages := b.client.pull("G", "T", 0, 0)
			return len(messages) == 1 && string(messages[0].Body()) == "of production"
		})
	})
}

// servesOnly pulls from a replica's start on, and fails if it gets any other message than body.
func (b *testBroker) servesOnly(body string, lasts time.Duration) {
	b.t.Helper()
	for began := time.Now(); time.Since(began) < lasts; time.Sleep(50 * time.Millisecond) {
		if _, messages := b.client.pull("G", "T", 0, 0); len(messages) > 0 {
			check.Equal(b.t, "the first message", string(messages[0].Body()), body)
		}
	}
}

func TestReplicaHoldsClientsUntilTheControllersAnswer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := map[string]string{"autoCreateTopicEnable": "true"}
		test, production := startGroup(t, keys), startGroup(t, keys)
		test.master.client.send("T", 0, "of the test cluster")
		production.master.client.send("T", 0, "of production")
		time.Sleep(time.Second)
		test.replica.stop()
		test.master.stop()

		b := production.replica
		own, controllers := b.keys["storePathRootDir"], strings.Split(b.keys["controllerAddr"], ";")
		b.keys["storePathRootDir"] = test.master.keys["storePathRootDir"]
		time.AfterFunc(ha.ProbationTime/4, b.cutOff(controllers...))
		b.restart()
		b.servesOnly("", 2*ha.ProbationTime)

		b.keys["storePathRootDir"] = own
		b.restart()
		began := time.Now()
		b.client.pull("G", "T", 0, 0)
		check.Equal(t, "a healthy replica holds briefly", time.Since(began) < ha.ProbationTime/4, true)

		b.cutOff(append(controllers, production.master.Addr())...)
		b.restart()
		time.Sleep(ha.ProbationTime)
		check.NoError(t, b.ha.CheckGroup())
	})
}

// startFixedPair returns a master and its slave, which have one message.
func startFixedPair(t *testing.T, body string) (master, slave *testBroker) {
	c := newSharing(t, map[string]string{"haListenPort": "10912"})
	master, slave = c.add("a"), c.add("a", "brokerRole", "SLAVE", "brokerId", "1")
	master.putTopic("T", "")
	master.putGroupAt("G", "T", 0)
	master.client.send("T", 0, body)
	slave.until("the copy", func() bool { return len(slave.all("T", 0)) == 1 })
	time.Sleep(time.Second)
	return master, slave
}

// foreignStore returns the store of a stopped master of another cluster.
func foreignStore(t *testing.T) string {
	master, slave := startFixedPair(t, "of the test cluster")
	slave.stop()
	master.stop()
	return master.keys["storePathRootDir"]
}

func TestSlaveOnAnotherGroupsStoreServesNoClientAndStopsNoMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		foreign := foreignStore(t)
		master, slave := startFixedPair(t, "of production")
		own := slave.keys["storePathRootDir"]
		slave.keys["storePathRootDir"] = foreign
		slave.restart()
		slave.servesOnly("", 2*ha.ProbationTime)
		check.Equal(t, "the cause", strings.Contains(fmt.Sprint(slave.ha.CheckHealth()), "another group"), true)
		master.stop()
		slave.servesOnly("", time.Second)
		master.start()
		master.client.send("T", 0, "the master still serves")
		check.Equal(t, "the foreign log", bodies(slave.all("T", 0))[0], "of the test cluster")

		slave.keys["storePathRootDir"] = own
		slave.restart()
		began := time.Now()
		_, messages := slave.client.pull("G", "T", 0, 0)
		check.Equal(t, "its own store is served soon", len(messages) > 0 && time.Since(began) < time.Second, true)

		master.stop()
		slave.restart()
		_, messages = slave.client.pull("G", "T", 0, 0)
		check.Equal(t, "it serves without a master", len(messages) > 0, true)
	})
}

func TestMasterOnAnotherGroupsStoreServesNoClient(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		foreign := foreignStore(t)
		master, slave := startFixedPair(t, "of production")
		own := master.keys["storePathRootDir"]
		master.keys["storePathRootDir"] = foreign
		master.restart()
		master.servesOnly("", 2*ha.ProbationTime)
		master.client.refused(code.SendMessageV2, &header.SendMessageRequestV2{Topic: "T"}, "x",
			code.ServiceNotAvailable, "another group")
		check.Equal(t, "the slave's master is away", slave.ha.Role().MasterAway, true)
		_, messages := slave.client.pull("G", "T", 0, 0)
		check.Equal(t, "the slave serves", fmt.Sprint(bodies(messages)), "[of production]")

		master.keys["storePathRootDir"] = own
		master.restart()
		master.client.send("T", 0, "again")
		slave.until("the slave follows", func() bool { return len(slave.all("T", 0)) == 2 })
	})
}

func TestSlaveServesTheLastCopyBesideAnEmptiedMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master, slave := startFixedPair(t, "the last copy")
		slave.stop()
		master.stop()
		master.keys["storePathRootDir"] = t.TempDir()
		master.start()
		master.putTopic("T", "")
		master.client.send("T", 0, "new")
		own := slave.keys["storePathRootDir"]
		slave.keys["storePathRootDir"] = t.TempDir() // Its disk comes late.
		slave.start()
		time.Sleep(5 * time.Second)
		slave.keys["storePathRootDir"] = own
		slave.restart()
		for range 2 {
			time.Sleep(5 * time.Second)
			_, messages := slave.client.pull("G", "T", 0, 0)
			check.Equal(t, "it serves", fmt.Sprint(bodies(messages)), "[the last copy]")
			check.Equal(t, "it is routed", slave.names.Registered(slave.names.NameServers()[0]), true)
			check.Equal(t, "the id that it claims", slave.registeredRole().GroupID, 0)
			cause := fmt.Sprint(slave.ha.CheckHealth())
			describesBoth := strings.Contains(cause, "the master lacks") && strings.Count(cause, "of log from") == 2
			check.Equal(t, cause, describesBoth, true)
			check.Equal(t, "conflicts", len(slave.Broker.conflicts.List()), 1)
			slave.restart()
		}
	})
}

func TestMasterResumesWhenItsOwnSlaveReturns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master, slave := startFixedPair(t, "of production")
		pair, disks := []*testBroker{master, slave}, map[*testBroker]string{}
		for _, b := range pair {
			b.stop()
			disks[b], b.keys["storePathRootDir"] = b.keys["storePathRootDir"], t.TempDir()
		}
		master.start()
		slave.start()
		for _, b := range pair {
			time.Sleep(5 * time.Second)
			check.Equal(t, "the master is contradicted", master.ha.CheckGroup() != nil, b == slave)
			b.keys["storePathRootDir"] = disks[b]
			b.restart()
		}
		time.Sleep(5 * time.Second)
		master.client.send("T", 0, "again")
		slave.until("the slave follows", func() bool { return len(slave.all("T", 0)) == 2 })
	})
}

func TestReplicaDoesNotConnectToAnotherHistoryAtItsMastersAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		test, production := startGroup(t, nil), startGroup(t, nil)
		time.Sleep(time.Second)
		test.replica.stop()
		test.master.stop()
		b := production.replica
		b.cutOff(strings.Split(b.keys["controllerAddr"], ";")...)
		production.master.keys["storePathRootDir"] = test.master.keys["storePathRootDir"]
		_, production.master.keys["listenPort"], _ = strings.Cut(production.master.Addr(), ":")
		production.master.restart()
		b.until("the replica has met the other history", func() bool { return len(b.Broker.conflicts.List()) == 1 })
		check.Equal(t, "where", b.Broker.conflicts.List()[0].Other.Addrs[0], production.master.Addr())
	})
}

// inEachMode runs a test with a group under controllers and with fixed roles. joins waits, and then counts the joins
// in the history that have an action.
func inEachMode(t *testing.T, test func(replica *testBroker, joins func(adminext.Action) int)) {
	for _, fixed := range []bool{false, true} {
		t.Run(fmt.Sprint("fixed=", fixed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				var master, replica *testBroker
				if fixed {
					master, replica = startFixedPair(t, "x")
				} else {
					g := startGroup(t, nil)
					master, replica = g.master, g.replica
				}
				test(replica, func(action adminext.Action) (n int) {
					time.Sleep(10 * time.Second)
					for _, e := range master.client.allEvents(adminext.HistoryQuery{}) {
						if e.Request == replicaJoin && e.Action == action && e.Address != master.Addr() {
							n++
						}
					}
					return n
				})
			})
		})
	}
}

func TestHistoryShowsEachReplicaThatJoins(t *testing.T) {
	inEachMode(t, func(replica *testBroker, joins func(adminext.Action) int) {
		check.Equal(replica.t, "at first", joins(adminext.Changed), 1)
		replica.restart()
		check.Equal(replica.t, "after a restart", joins(adminext.Changed), 1)
		replica.keys["storePathRootDir"] = replica.t.TempDir()
		replica.restart()
		check.Equal(replica.t, "with a new store", joins(adminext.Changed), 2)
		check.Equal(replica.t, "unconfirmed", joins(adminext.Unconfirmed), 0)
	})
}

func TestHistoryShowsTheJoinOfAReplicaThatStopsAtOnce(t *testing.T) {
	inEachMode(t, func(replica *testBroker, joins func(adminext.Action) int) {
		check.Equal(replica.t, "at first", joins(adminext.Changed), 1)
		replica.keys["storePathRootDir"] = replica.t.TempDir()
		replica.restart()
		time.Sleep(joinPoll / 2)
		replica.restart()
		check.Equal(replica.t, "unconfirmed", joins(adminext.Unconfirmed), 1)
		check.Equal(replica.t, "confirmed", joins(adminext.Changed), 1)
	})
}

func TestSlaveThatRestartsWithoutAMasterJoinsOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master, slave := startFixedPair(t, "x")
		slave.keys["haMasterAddress"] = master.ha.HAAddr() // It begins to join without an answer.
		slave.keys["storePathRootDir"] = t.TempDir()
		master.stop()
		for range 3 {
			slave.restart()
			time.Sleep(time.Second)
		}
		master.start()
		slave.until("the copy", func() bool { return len(slave.all("T", 0)) == 1 })
		time.Sleep(10 * time.Second)
		var joins []adminext.Action
		for _, e := range master.client.allEvents(adminext.HistoryQuery{}) {
			if e.Request == replicaJoin {
				joins = append(joins, e.Action)
			}
		}
		check.Equal(t, "joins", fmt.Sprint(joins), fmt.Sprint([]adminext.Action{adminext.Changed, adminext.Changed}))
	})
}
