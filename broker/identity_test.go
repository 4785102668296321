package broker

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// dropIdentity leaves a group with the entries that it would have at format level 4. It takes a new id
// after a restart.
func (b *testBroker) dropIdentity() {
	changes := []state.Change{state.DefinitionOp("")}
	for _, family := range b.definitions.Table.All() {
		for _, e := range family.Entries {
			if !family.IsClusterID() {
				changes = append(changes, state.DefinitionOp(string(definition.Append(nil, family.ID, e))))
			}
		}
	}
	check.NoError(b.t, b.definitions.ForgetAll(b.journal.Active()))
	check.NoError(b.t, b.commit(changes...))
	check.Equal(b.t, "the identity", b.definitions.Table.Identity(), "")
}

// moveTo restarts a broker with the name server of another cluster.
func (b *testBroker) moveTo(c *sharing) {
	b.keys["namesrvAddr"] = c.keys["namesrvAddr"]
	b.restart()
	time.Sleep(8 * time.Second)
}

// relations lists the members of a broker's cluster, and then the foreign groups.
func (b *testBroker) relations() string {
	return fmt.Sprint(b.definitions.Members(), b.reconciler.Foreign())
}

// twoHistories returns a group of production and one of a test cluster. Each has a topic and a consumer
// group that the other has deleted, and a user.
func twoHistories(t *testing.T) (production *sharing, a, stray *testBroker) {
	production = newSharing(t, withInner(nil))
	a, stray = production.add("a"), newSharing(t, withInner(nil)).add("stray")
	for b, names := range map[*testBroker][2]string{a: {"Invoices", "Trial"}, stray: {"Trial", "Invoices"}} {
		b.client = b.operator()
		b.client.addUser("of-" + names[0])
		b.putTopic(names[0], "")
		b.client.send(names[0], 0, "unread")
		b.putGroupAt(names[0], names[0], 1)
	}
	time.Sleep(time.Second)
	for b, name := range map[*testBroker]string{a: "Trial", stray: "Invoices"} {
		b.purgeTopic(name)
		b.purgeGroup(name)
	}
	return production, a, stray
}

// keeps checks a topic of twoHistories, and the consumer group with its name.
func (b *testBroker) keeps(name string) {
	b.t.Helper()
	got := fmt.Sprint(len(b.all(name, 0)), b.meta.Group(name) != nil, len(b.store.State.OffsetsOfGroup(name)))
	check.Equal(b.t, "the messages, the consumer group and its offsets of "+name, got, "1 true 1")
}

func TestTwoHistoriesShareNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		production, a, stray := twoHistories(t)
		roots := fmt.Sprint(a.definitions.Table.Root(), stray.definitions.Table.Root())
		stray.moveTo(production)
		a.keeps("Invoices")
		stray.keeps("Trial")
		check.Equal(t, "entries", fmt.Sprint(a.definitions.Table.Root(), stray.definitions.Table.Root()), roots)
		check.Equal(t, "relations", a.relations()+stray.relations(), "[] [stray][] [a]")
		check.Equal(t, "the remedy", strings.Contains(a.reconciliation().Peers[0].Problem, "joinCluster"), true)
		for b, other := range map[*testBroker]string{a: "stray", stray: "a"} {
			alerts := string(b.operator().ok(code.GetAlertConditions, nil, nil).Body)
			raised := strings.Contains(alerts, adminext.ForeignBrokerGroup)
			check.Equal(t, alerts, raised && strings.Contains(alerts, `"`+other+`"`), true)
		}

		a.restart()
		time.Sleep(spread)
		check.Equal(t, "production does not wait", a.server.Gate.IsOpen() && !a.reconciler.Unchecked(), true)
		stray.stop()
		time.Sleep(2 * time.Second)
		check.Equal(t, "the alert has ended", a.relations(), "[] []")
	})
}

func TestAReplicaWithoutAMasterHeedsNoOtherCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		production, a, stray := twoHistories(t)
		slave := production.add("a", "brokerRole", "SLAVE", "brokerId", "1")
		slave.until("the copy", func() bool { return slave.accounts() == a.accounts() })
		users := a.accounts()
		stray.moveTo(production)
		a.stop()
		slave.restart()
		time.Sleep(time.Second)
		check.Equal(t, "users", slave.accounts(), users)
	})
}

func TestJoinClusterDeletesNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		production, a, stray := twoHistories(t)
		stray.moveTo(production)
		stray.operator().refused(code.JoinCluster, nil, "nobody", code.InvalidParameter, "no other broker group")
		for range 2 {
			stray.operator().ok(code.JoinCluster, nil, "a")
		}
		time.Sleep(3 * time.Second)
		stray.restart()
		time.Sleep(time.Second)
		a.keeps("Invoices")
		stray.keeps("Trial")
		check.Equal(t, "relations", a.relations()+stray.relations(), "[stray] [][a] []")
		check.Equal(t, "entries", stray.definitions.Table.Root(), a.definitions.Table.Root())
		check.Equal(t, "users", a.accounts()+" "+stray.accounts(),
			"of-Invoices:of-Invoices-password[] of-Invoices:of-Invoices-password[]of-Trial:of-Trial-password[]")
		a.purgeTopic("Trial")
		stray.until("a later deletion applies", func() bool { return stray.meta.Topic("Trial") == nil })
	})
}

func TestAGroupThatJoinsLeavesItsFormerMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		production, a, stray := twoHistories(t)
		second := (&sharing{t, withInner(map[string]string{"namesrvAddr": stray.keys["namesrvAddr"]})}).add("second")
		stray.moveTo(production)
		second.moveTo(production)
		stray.operator().ok(code.JoinCluster, nil, "a")
		time.Sleep(3 * time.Second)
		a.keeps("Invoices")
		check.Equal(t, "relations", a.relations()+stray.relations(), "[stray] [second][a] [second]")
	})
}

func TestNewGroupsJoinByThemselves(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), newSharing(t, nil).add("b")
		a.putTopic("First", "")
		time.Sleep(2 * time.Minute)
		for _, each := range []*testBroker{a, b} {
			each.putTopic("Both", "+message.type=FIFO")
			each.putGroupAt("G", "Both", 0)
		}
		b.moveTo(c)
		check.Equal(t, "after the same commands", a.relations()+b.relations(), "[b] [][a] []")

		b.stop()
		check.NoError(t, os.RemoveAll(b.keys["storePathRootDir"]))
		b.start()
		b.putTopic("AtOnce", "+message.type=FIFO")
		time.Sleep(time.Second)
		check.Equal(t, "after a wipe", a.relations()+b.relations(), "[b] [][a] []")
		check.Equal(t, "identity", b.definitions.Table.Identity(), a.definitions.Table.Identity())
	})
}

func TestGroupsThatStartTogetherMeetBeforeTheirFirstChange(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.prepare("a"), c.prepare("b")
		a.start()
		b.start()
		for _, each := range []*testBroker{a, b} {
			each.AwaitStart(t.Context())
		}
		a.putTopic("A", "+message.type=FIFO")
		b.putTopic("B", "+message.type=FIFO")
		time.Sleep(5 * time.Second)
		check.Equal(t, "relations", a.relations()+b.relations(), "[b] [][a] []")
	})
}

func TestMembersKeepOneClusterThroughTheUpgrade(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		a.putTopic("A", "+message.type=FIFO")
		b.putTopic("B", "+message.type=FIFO")
		time.Sleep(time.Second)
		a.dropIdentity()
		a.stop()
		b.dropIdentity()
		b.restart()
		heal := b.cutOff(a.Addr())
		a.start()
		time.Sleep(7 * time.Second) // A group that has just started waits for its members.
		a.purgeTopic("B")
		heal()
		b.until("the deletion", func() bool { return b.meta.Topic("B") == nil })
		time.Sleep(5 * time.Second)
		check.Equal(t, "identity", b.definitions.Table.Identity(), a.definitions.Table.Identity())
		check.Equal(t, "it has one", a.definitions.Table.Identity() != "", true)
		check.Equal(t, "relations", a.relations()+b.relations(), "[b] [][a] []")
	})
}
