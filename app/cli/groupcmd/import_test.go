package groupcmd

import (
	"fmt"
	"os"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/body"
)

func TestImportKeepsPlacementsAndSkipsWhatCannotBeImported(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g, dir := startGrowing(t, nil, "a", "b"), t.TempDir()
		state := func(topic string) string {
			list, _ := g.client.KV(t.Context(), adminclient.OrderNamespace, topic)
			return fmt.Sprint(g.topic("a", topic).WriteQueueNums, g.topic("b", topic).WriteQueueNums, " ", list)
		}
		run := func(command, text string, wantExit int, want ...string) {
			t.Helper()
			check.NoError(t, os.WriteFile(dir+"/f.json", []byte(text), 0o600))
			out, exit := g.mqadmin(command + " -c DefaultCluster -f " + dir + "/f.json")
			check.Equal(t, "the exit code of "+g.expect(out, want...), exit, wantExit)
		}
		g.setUp("updateTopic -b @b -t Fifo -r 1 -w 1 -o true -a +message.type=FIFO",
			"exportMetadata -c DefaultCluster -f "+dir)
		export := string(check.Must(os.ReadFile(dir + "/metadata.json")))
		run("updateTopicList", export, 0, "1 topics exist")
		check.Equal(t, "after an import in place", state("Fifo"), "0 1 b:1")
		g.setUp("deleteTopic -c DefaultCluster -t Fifo")
		run("updateTopicList", export, 0)
		check.Equal(t, "after a deletion", state("Fifo"), "0 1 b:1")
		check.Equal(t, "the type", g.topic("b", "Fifo").Attributes["message.type"], "FIFO")

		// Apache's export has no placement. An import of Half was interrupted.
		g.setUp("updateTopic -b @a -t Half -r 2 -w 2")
		half := adminclient.Placeholder(body.TopicConfig{TopicName: "Half"})
		check.NoError(t, g.client.PutTopic(t.Context(), g.addr["b"], &half))
		run("updateTopicList",
			`{"exportTime":1,"topicConfigTable":{"Fifo":{},"Half":{"readQueueNums":4,"writeQueueNums":4},
		"Sum":{"readQueueNums":5,"writeQueueNums":5,"order":true}}}`, 0, "1/2 of them")
		check.Equal(t, "the topics", state("Fifo")+", "+state("Half")+", "+state("Sum"), "0 1 b:1, 2 2 , 3 3 a:3;b:3")

		run("updateTopicList", `{"topicConfigTable":{"Invoices":{},"TBW102":{"perm":7},"old-a":{"perm":7},
		"rmq_sys_SYNC_BROKER_MEMBER_old-a":{},"Old":{"perm":7},"Old_REPLY_TOPIC":{}}}`, 0,
			"5 system topics are skipped")
		check.Equal(t, "a store's topics", state("Invoices")+", "+state("old-a"), "16 16 , 0 0 ")

		run("updateTopicList", `{"topicConfigTable":{"A":{},"B":{"attributes":{"odd":"1"}},"C":{},"D d":{}}}`, 1,
			"topic B: unsupported key", "topic D d: ")
		check.Equal(t, "beside refused topics", state("A")+state("C"), "16 16 16 16 ")
		run("updateSubGroupList", `{"subscriptionGroupTable":{"bad one":{},"good":{}}}`, 1, "group bad one: ")
		groups := check.Must(g.client.Groups(t.Context(), g.addr["b"])).SubscriptionGroupTable
		check.Equal(t, "beside a refused group", groups["good"].GroupName, "good")
	})
}
