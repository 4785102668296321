package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// keepMarks restarts brokers with a mark outside their stores, as a daemon has it.
func keepMarks(t *testing.T, brokers ...*testBroker) {
	for _, b := range brokers {
		b.markFile = filepath.Join(t.TempDir(), "mark")
		b.restart()
	}
	time.Sleep(10 * time.Second)
}

// removeMarks runs the remedy that a refusal names.
func removeMarks(t *testing.T, refusal error) {
	commands := regexp.MustCompile(`rm '?([^ ']+)`).FindAllStringSubmatch(fmt.Sprint(refusal), -1)
	check.Equal(t, fmt.Sprint("a remedy in ", refusal), len(commands) > 0, true)
	for _, words := range commands {
		check.NoError(t, os.Remove(words[1]))
	}
}

func (b *testBroker) awaitServing(body string) {
	b.t.Helper()
	b.until("it serves "+body, func() bool {
		_, messages := b.client.pull("G", "T", 0, 0)
		return len(messages) > 0 && string(messages[0].Body()) == body
	})
}

func TestReplicaKnowsAnotherGroupsStoreWithoutItsControllers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := map[string]string{"autoCreateTopicEnable": "true"}
		test, production := startGroup(t, keys), startGroup(t, keys)
		test.master.client.send("T", 0, "of the test cluster")
		production.master.client.send("T", 0, "of production")
		b := production.replica
		keepMarks(t, b)
		test.replica.stop()
		test.master.stop()

		own := b.keys["storePathRootDir"]
		b.cutOff(append(strings.Split(b.keys["controllerAddr"], ";"), production.master.Addr())...)
		b.keys["storePathRootDir"] = test.master.keys["storePathRootDir"]
		b.restart()
		b.servesOnly("", 2*ha.ProbationTime)
		check.Equal(t, "the cause", strings.Contains(fmt.Sprint(b.ha.CheckHealth()), "another group"), true)
		check.Equal(t, "it registers", b.registeredRole().Known, false)

		b.keys["storePathRootDir"] = own
		b.restart()
		b.awaitServing("of production")
	})
}

func TestFixedRolesKnowAnotherGroupsStoreAlone(t *testing.T) {
	for _, name := range []string{"a", "of another name, in a new container"} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				foreign := foreignStore(t)
				master, slave := startFixedPair(t, "of production")
				if name == "a" {
					keepMarks(t, master, slave)
				}
				slave.stop()
				master.stop()
				if name != "a" {
					master.keys["brokerName"], slave.keys["brokerName"] = "b", "b"
				}

				slave.keys["storePathRootDir"] = foreign
				slave.start()
				slave.servesOnly("", 2*ha.ProbationTime)
				slave.stop()

				master.keys["storePathRootDir"] = foreign
				refusal := master.tryStart()
				check.Equal(t, fmt.Sprint(refusal), strings.Contains(fmt.Sprint(refusal), "another group"), true)
				removeMarks(t, refusal)
				master.start()
				master.awaitServing("of the test cluster")
			})
		})
	}
}

func TestMarksAllowWhatIsNoMistake(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master, slave := startFixedPair(t, "first")
		keepMarks(t, master, slave)
		slave.stop()
		master.stop()

		moved := filepath.Join(t.TempDir(), "moved")
		check.NoError(t, os.CopyFS(moved, os.DirFS(master.keys["storePathRootDir"])))
		master.keys["storePathRootDir"] = t.TempDir()
		master.start()
		master.putTopic("T", "")
		master.client.send("T", 0, "in a new store")
		master.restart()
		master.awaitServing("in a new store")

		master.keys["storePathRootDir"] = moved
		master.restart()
		master.awaitServing("first")

		master.stop()
		master.keys["brokerName"], slave.keys["brokerName"] = "renamed", "renamed"
		master.markFile, slave.markFile = "", "" // Each name has its own.
		removeMarks(t, master.tryStart())
		master.start()
		slave.start()
		slave.awaitServing("first") // Its master has vouched for it.
		time.Sleep(time.Second)
		master.stop()
		slave.restart()
		slave.awaitServing("first")
	})
}

func TestSingleBrokerStartsWhereAReplicaHasRunMeanwhile(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master, slave := startFixedPair(t, "first")
		keepMarks(t, master, slave)
		b := newSharing(t, nil).add("a")
		b.putTopic("T", "")
		b.client.send("T", 0, "x")
		b.markFile = master.markFile
		b.restart()
		b.awaitServing("x")
	})
}

func TestSingleBrokerMayBeRenamed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newSharing(t, nil).add("a")
		b.putTopic("T", "")
		b.client.send("T", 0, "x")
		time.Sleep(5 * time.Second)
		b.keys["brokerName"] = "the-next-container"
		b.restart()
		b.awaitServing("x")
	})
}
