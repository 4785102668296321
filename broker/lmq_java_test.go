package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/oldstore"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

func (b *testBroker) lmqFolders() (names []string) {
	for _, path := range check.Must(filepath.Glob(b.store.Dir("consumequeue", "%LMQ%*"))) {
		names = append(names, filepath.Base(path))
	}
	return names
}

// becomeJavaStore exports the store, and removes Castor's own files and the given ones.
func (b popBroker) becomeJavaStore(remove ...string) {
	b.t.Helper()
	check.NoError(b.t, b.export(""))
	for _, pattern := range append(remove, "castor.*", "projections", "state.db", lmq.FileName) {
		for _, path := range check.Must(filepath.Glob(b.store.Dir(pattern))) {
			check.NoError(b.t, os.RemoveAll(path))
		}
	}
	b.touch("abort.bak")
}

func (b *testBroker) boundsOf(queue string) string { return fmt.Sprint(b.offsets.Bounds(queue, 0)) }

func TestLMQsGoToJavaAndBack(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, expiringKeys...)
	b.fill(0, "old old", multiDispatch, "%LMQ%expired,%LMQ%a,%LMQ%$T$expired")
	b.expireLog()
	b.until("the LMQs follow", func() bool { return b.boundsOf("%LMQ%a") == "2 2" })
	b.fill(0, "m n", multiDispatch, "%LMQ%a,%LMQ%deleted,%LMQ%$T$x,%LMQ%$T$deleted,"+mqttQueue)
	b.commitOffset("G", mqttQueue, 0, 1)
	b.commitOffset("%LMQ%GID@@@1", mqttQueue, 0, 2)
	lite := body.SubscriptionGroupConfig{GroupName: "L", Attributes: map[string]string{"lite.bind.topic": "T"}}
	seek := lmq.Op{
		Kind: lmq.Seek, GroupKey: lmq.GroupKey{Group: "L", Parent: "T"}, Items: []lmq.Item{{Name: "x", Offset: 1}},
	}
	old := body.TopicConfig{TopicName: "%LMQ%ordinary", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}
	check.NoError(t, b.commit(state.GroupPut(&lite), state.OffsetPut("L", "T", 0, 3), seek.Change()))
	check.NoError(t, b.commit(state.TopicPut(&old)))
	b.client.send(old.TopicName, 0, "o")
	b.pop("m", popFrom("%LMQ%a"), popAtMost(1))
	b.becomeJavaStore("consumequeue/*deleted")
	b.equal("folders", b.lmqFolders(),
		[]string{"%LMQ%$T$expired", "%LMQ%$T$x", "%LMQ%a", "%LMQ%expired", mqttQueue, old.TopicName})
	file := check.Must(os.ReadFile(b.store.Dir("config", "lmqConsumerOffset.json")))
	text := strings.Join(strings.Fields(string(file)), "")
	for _, part := range []string{`"%LMQ%$T$x@L":{"0":1}`, `@%LMQ%GID@@@1":2},"offsetTable"`} {
		b.want(part+" is in "+text, strings.Contains(text, part), true)
	}

	oldstore.SetLevel(t, b.store.Dir(), format.Level1) // A Java store has none.

	for range 2 { // The second start finds a store of its own.
		b.start()
		for queue, want := range map[string]string{
			"%LMQ%a": "2 4", "%LMQ%expired": "2 2", "%LMQ%$T$expired": "2 2", "%LMQ%$T$x": "0 2", mqttQueue: "0 2",
			"%LMQ%deleted": "0 0", "%LMQ%$T$deleted": "0 0", old.TopicName: "0 1",
		} {
			b.want(queue, b.boundsOf(queue), want)
		}
		b.equal("offsets", []int64{
			b.offset("G", mqttQueue, 0), b.offset("%LMQ%GID@@@1", mqttQueue, 0), b.offset("L", "T", 0),
			b.offset("L", "%LMQ%$T$x", 0),
		}, "[1 2 3 -1]")
		b.equal("lite offsets", lmq.JavaConverter{Table: b.derived.lmqs}.JavaOffsets(), "[{L %LMQ%$T$x 0 1}]")
		b.equal("group and level", []any{b.meta.Group("L").Attributes, b.store.Level()},
			[]any{lite.Attributes, format.Current})
		b.stop()
		b.equal("folders", b.lmqFolders(), []string{old.TopicName})
	}
	b.start()
	b.skip(2 * popInvisible)
	popped := 0
	b.until("the lease and the rest are popped", func() bool { // The lease ends in the background.
		popped += len(b.client.records(b.client.call(code.PopMessage, popHeader(popFrom("%LMQ%a")), nil).Body))
		return popped == 2
	})
	b.fill(0, "next", multiDispatch, "%LMQ%expired")
	b.want("the emptied queue", b.boundsOf("%LMQ%expired"), "2 3")
}

func TestLMQsWithoutFoldersSurviveUnlessJavaHasDeletedThem(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "m", multiDispatch, "%LMQ%a,%LMQ%b")
	check.NoError(t, b.export(""))
	b.start() // The export is withdrawn.
	b.stop()
	b.equal("folders", b.lmqFolders(), "[]")
	b.touch("abort.bak") // Java has run without an export.
	b.start()
	b.awaitLMQ("%LMQ%a", "m@0,0")
	b.commitOffset("G", "%LMQ%emptied", 0, 7)

	b.becomeJavaStore("consumequeue/%LMQ%*")
	b.touch("abort") // Java has crashed.
	check.NoError(t, b.export(""))
	b.equal("folders after a take-over by the export", b.lmqFolders(), "[%LMQ%a %LMQ%b %LMQ%emptied]")
	b.start()
	b.awaitLMQ("%LMQ%a", "m@0,0")
	b.want("the queue that only an offset names", b.boundsOf("%LMQ%emptied"), "7 7")

	b.stop()
	check.NoError(t, os.RemoveAll(b.store.Dir("projections")))
	b.start()
	b.awaitLMQ("%LMQ%a", "m@0,0")
	b.fill(0, "m", multiDispatch, "%LMQ%a/b")
	b.expectError(b.export(""), `delete these LMQs first: ["%LMQ%a/b"]`)
}
