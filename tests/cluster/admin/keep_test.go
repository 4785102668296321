package admin

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func TestOptionsThatAreLeftOutHideNoQueues(t *testing.T) {
	const update = "updateTopic -c DefaultCluster -t "
	c := start(t)
	shape := func(topic, want string) {
		t.Helper()
		c.must(update+topic+" --keep", want)
	}
	c.must(update+"T -r 16 -w 16", "success")
	c.must(update+"T -a +dedup.window.seconds=60", "readQueueNums=16, writeQueueNums=16")
	c.must(update+"Wide -w 12", "readQueueNums=12, writeQueueNums=12")
	c.must(update+"Narrow -r 2", "readQueueNums=2, writeQueueNums=2")
	c.must(update+"T --keep -w 4 -p 4", "readQueueNums=16, writeQueueNums=4, perm=R--")
	c.must(update+"T --keep -u true", "readQueueNums=16, writeQueueNums=4, perm=R--, .*topicSysFlag=1")
	c.warns(update+"T", "-w from 4 to 8, -p from 4 to 6, -u from true to false; --keep")
	c.warns(update+"T --keep -w 20", "-r from 16 to 20, so that")
	c.refused(update+"Typo --keep -p 4", `no topic "Typo", and --keep creates none`)

	list := `[{"topicName":"T","perm":4},{"topicName":"New"},{"topicName":"Wide","writeQueueNums":32}]`
	check.NoError(t, os.WriteFile(filepath.Join(c.dir, "list.json"), []byte(list), 0o600))
	c.must("updateTopicList -c DefaultCluster -f $DIR/list.json", "success")
	shape("T", "readQueueNums=20, writeQueueNums=20, perm=R--")
	shape("New", "readQueueNums=16, writeQueueNums=16")
	shape("Wide", "readQueueNums=32, writeQueueNums=32")
}

func TestKeepStaysOnTheGroupsThatHaveTheTopic(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
	c := attach(t, servers)
	other := servers.AddBroker(testcluster.Keys{"brokerName": "b"}).Addr
	c.until("both groups", "clusterList", other)
	c.must("updateTopic -b $BROKER -t T -r 2 -w 2 -o true", `orderConf=\[broker-a:2\]`)
	c.must("updateOrderConf -t T -m put -v broker-a:1;gone:3", "success")
	c.must("updateTopic -c DefaultCluster -t T --keep -p 4", `^create topic to $BROKER success.\nTopic.*order=true`)
	c.must("updateOrderConf -t T -m get", `\[broker-a:1;gone:3\]`)
	c.must("updateTopic -c DefaultCluster -t T --keep -r 4 -w 4", `orderConf=\[broker-a:4;gone:3\]`)
}

func TestGroupsKeepTheirSettingsOrNameThem(t *testing.T) {
	const update = "updateSubGroup -c DefaultCluster -g "
	c := start(t)
	c.must(update+`G -o true -d true -r 3 -p {"type":"EXPONENTIAL"}`, "success")
	c.must(update+"G --keep -r 5", "BroadcastEnable=true, consumeMessageOrderly=true, .*MaxTimes=5, .*type=EXPONENTIAL")
	c.warns(update+`G -r 6 -p {"type":"EXPONENTIAL"}`, "-d from true to false, -o from true to false; --keep")
	c.refused(update+"Typo --keep -r 5", `no consumer group "Typo"`)
}
