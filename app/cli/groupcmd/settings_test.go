package groupcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

// These tests are of mqadmin, and need the fixture's several groups.

func TestStatusNamesSettingsThatDiffer(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, rootKeys, "a", "b")
		status := func() string {
			out, exit := g.mqadmin("status")
			check.Equal(t, "exit code of "+out, exit, 0)
			_, differences, _ := strings.Cut(out, "settings that differ between broker groups or replicas\n")
			return regexp.MustCompile(`(?m)^\S(?s:.*)`).ReplaceAllString(differences, "") // The sections after it.
		}
		check.Equal(t, "new groups", status(), "")
		g.setUp("updateTopic -b @a -t OnlyA", "updateSubGroup -b @a -g defaults -m true -d true")
		check.Equal(t, "an empty group", status(), "  b has no topics; see castor group add\n")
		g.setUp("updateTopic -b @a -t T -a +dedup.window.seconds=60", "updateTopic -b @b -t T",
			"updateSubGroup -b @a -g ledger -o true", "createUser -b @b -u shop -p shop-secret")
		check.Equal(t, "differences", status(), `  user "shop": not on a
  consumer group "ledger": not on b
  topic "T": attributes.dedup.window.seconds is "60" on a, unset on b
`)
		out, _ := g.mqadmin("status --json")
		g.expect(out, `"differences": [`, `not on b"`)
	})
}

func TestExportCanBeImported(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g, dir := startGrowing(t, nil, "a", "b"), t.TempDir()
		g.setUp("updateTopic -c DefaultCluster -t T -r 3 -w 3 -a +message.type=FIFO",
			"updateTopic -b @a -t OnlyA -r 5 -w 5",
			"updateSubGroup -c DefaultCluster -g ledger -o true -r 2000 --attributes +priority.factor=5")
		check.NoError(t, g.client.ForbidReading(t.Context(), g.addr["a"], "ledger", "T"))
		g.setUp("exportMetadata -c DefaultCluster -f "+dir, "exportMetadata -b @a -t -f "+dir,
			"exportMetadata -b @a -g -f "+dir)
		want := fmt.Sprint(g.settings()[0].Values)

		g.start("c")
		g.setUp("updateTopicList -b @c -f "+dir+"/topic.json",
			"updateSubGroupList -b @c -f "+dir+"/subscriptionGroup.json")
		check.Equal(t, "the copy of one group", fmt.Sprint(g.settings()[2].Values), want)
		out, _ := g.mqadmin("updateTopicList -c DefaultCluster -f " + dir + "/metadata.json")
		g.expect(out, "2 topics exist and stay as they are")
		check.Equal(t, "the settings after an import in place", fmt.Sprint(g.settings()[0].Values), want)

		other := startGrowing(t, nil, "a", "b")
		other.setUp("updateTopicList -c DefaultCluster -f "+dir+"/metadata.json",
			"updateSubGroupList -c DefaultCluster -f "+dir+"/metadata.json")
		check.Equal(t, "T", fmt.Sprint(other.topic("b", "T")), fmt.Sprint(g.topic("b", "T")))
		check.Equal(t, "OnlyA", fmt.Sprint(other.topic("a", "OnlyA").ReadQueueNums, other.topic("b", "OnlyA").Perm),
			"5 0")
		ledger := check.Must(other.client.Groups(t.Context(), other.addr["b"])).SubscriptionGroupTable["ledger"]
		check.Equal(t, "retries and their queues", fmt.Sprint(ledger.RetryMaxTimes, ledger.RetryQueueNums), "2000 1")

		for text, want := range map[string]string{
			`{"subscriptionGroupTable":{}}`: "that contains a topic", "{": "bad.json: ",
			`{"topicConfigTable":{"A":{},"B":{"attributes":{"message.type":"ODD"}}}}`: "topic B: ",
		} {
			check.NoError(t, os.WriteFile(filepath.Join(dir, "bad.json"), []byte(text), 0o600))
			out, _ := other.mqadmin("updateTopicList -b @a -f " + dir + "/bad.json")
			g.expect(out, want)
		}
	})
}
