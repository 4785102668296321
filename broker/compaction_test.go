package broker

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

var expiringKeys = []string{
	"mappedFileSizeCommitLog", "65536", "fileReservedTime", "0", "cleanResourceInterval", "3600000",
}

func compacted(topic string, more ...string) *header.CreateTopicRequest {
	h := newTopic(topic, 1)
	h.Attributes = strings.Join(append(more, "+cleanup.policy=COMPACTION"), ",")
	return h
}

// startCompacting returns a broker whose topic T is compacted, and whose log expires on request.
func startCompacting(t *testing.T, config ...string) popBroker {
	b := startPopBroker(t, 1, append(config, expiringKeys...)...)
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.ok(code.UpdateAndCreateTopic, compacted("T"), nil)
	return b
}

// update sends each word to T. Its first letter is its key and its tag, and "-" after that deletes it.
func (b *testBroker) update(words string) {
	b.t.Helper()
	for _, word := range strings.Fields(words) {
		b.client.send("T", 0, word, message.PropKeys, word[:1], message.PropTags, word[:1],
			rocketmq.PropCompactionDelete, fmt.Sprint(word[1:] == "-"))
	}
}

// expireLog deletes all that the log of a master has now, on it and on other replicas.
func (b *testBroker) expireLog(others ...*testBroker) {
	b.t.Helper()
	end := b.sealSegment()
	for _, replica := range append([]*testBroker{b}, others...) { // The master decides what has expired.
		b.until("the log expires", func() bool {
			return replica.store.Clean(true) == nil && replica.store.Log.Min() >= end
		})
	}
}

// readFrom pulls T to its end, two messages at a time.
func (b *testBroker) readFrom(offset int64, tags string) (list []message.View) {
	b.t.Helper()
	for {
		h := pullRequest("Pullers", "T", 0, offset)
		h.MaxMsgNums, h.Subscription = 2, tags
		reply := b.client.call(code.PullMessage, h, nil)
		switch rc := code.Response(reply.Code); rc {
		case code.PullNotFound:
			return list
		case code.Success, code.PullRetryImmediately:
			next, _ := reply.Ext("nextBeginOffset")
			check.Must(fmt.Sscan(next, &offset))
			list = append(list, b.client.records(reply.Body)...)
		default:
			b.t.Fatalf("a pull from %d: %v %s", offset, rc, reply.Remark)
		}
	}
}

func withOffsets(list []message.View) string {
	var words []string
	for _, v := range list {
		words = append(words, fmt.Sprintf("%d:%s", v.QueueOffset(), v.Body()))
	}
	return strings.Join(words, " ")
}

func (b *testBroker) expectContent(want string) {
	b.t.Helper()
	check.Equal(b.t, "content", withOffsets(b.readFrom(0, "*")), want)
}

func (b *testBroker) awaitContent(want string) {
	b.t.Helper()
	b.until("the content is "+want, func() bool { return withOffsets(b.readFrom(0, "*")) == want })
}

func TestSurvivorsOutliveTheLog(t *testing.T) {
	t.Parallel()
	b := startCompacting(t, "enablePropertyFilter", "true")
	b.update("a1 b1 a2 c1")
	b.time.wall.Add(int64(time.Second))
	b.update("d1 a3 d2")
	b.expectContent("0:a1 1:b1 2:a2 3:c1 4:d1 5:a3 6:d2") // A reader that keeps up gets every message.
	b.expireLog()
	b.update("b2")
	b.expectContent("1:b1 3:c1 5:a3 6:d2 7:b2")
	b.restart()
	kept := b.readFrom(0, "*")
	b.equal("after a checkpoint", withOffsets(kept), "3:c1 5:a3 6:d2 7:b2")
	b.equal("from a gap", withOffsets(b.readFrom(4, "*")), "5:a3 6:d2 7:b2")
	b.equal("by tag", withOffsets(b.readFrom(0, "a || b")), "5:a3 7:b2")

	field := func(rc code.Request, h header.Appender, name string) string {
		text, _ := b.client.ok(rc, h, nil).Ext(name)
		return text
	}
	b.equal("minimum", field(code.GetMinOffset, &header.GetMinOffsetRequest{Topic: "T"}, "offset"), "0")
	b.equal("earliest",
		field(code.GetEarliestMsgStoreTime, &header.GetEarliestMsgStoretimeRequest{Topic: "T"}, "timestamp"),
		fmt.Sprint(kept[0].StoreTimestamp()))
	var stats body.TopicStatsTable
	reply := b.client.ok(code.GetTopicStatsInfo, &header.GetTopicStatsInfoRequest{Topic: "T"}, nil)
	check.NoError(t, fastjson.Unmarshal(reply.Body, &stats))
	b.equal("topicStatus", stats.OffsetTable[body.MessageQueue{Topic: "T", BrokerName: "b"}],
		body.TopicOffset{MaxOffset: 8, LastUpdateTimestamp: kept[3].StoreTimestamp()})
	b.equal("view by id", string(b.client.ok(code.ViewMessageByID,
		&header.ViewMessageRequest{Offset: kept[0].PhyOffset()}, nil).Body), string(kept[0].Bytes()))

	byTime := func(ms int64, upper bool) int64 { return check.Must(b.offsets.SearchOffset("T", 0, ms, upper)) }
	between := kept[0].StoreTimestamp() + 500
	b.equal("offsets by time", []int64{byTime(0, false), byTime(between, false), byTime(between, true)},
		[]int64{3, 5, 3})
	b.pop("c1 a3", popAs("SQL"), popWhere("SQL92", "TAGS IN ('a', 'c')"))
}

func TestRetentionWaitsForTheSurvivors(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, expiringKeys...)
	obstacle := b.store.Dir("projections", "compaction", "present"+vfs.TempSuffix)
	check.NoError(t, os.MkdirAll(obstacle+"/x", 0o700)) // No checkpoint can be written.
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.ok(code.UpdateAndCreateTopic, compacted("T"), nil)
	b.update("a1 b1 a2")
	end := b.sealSegment()
	b.equal("retention fails", b.store.Clean(true) != nil, true)
	b.equal("start of the log", b.store.Log.Min(), int64(0))

	// A reader can also come between the deletion of a segment and that of its units.
	check.NoError(t, os.RemoveAll(obstacle))
	check.NoError(t, b.store.Sync())
	b.equal("the segment is gone", check.Must(b.store.Log.RemoveBefore(65536, 1)) >= end, true)
	b.expectContent("1:b1 2:a2")
}

func TestSurvivorsAreRetried(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1 b1 a2 c1 b2")
	b.expireLog()
	popped := b.pop("a2 c1 b2")
	b.ack(popped[0], popped[2])
	b.skip(popInvisible)
	b.ack(b.pop("c1")...)
	b.awaitOffset("T", 5)

	b.pop("a2", popAs("Ordered"), popOrdered("1"), popAtMost(1))
	b.skip(popInvisible)
	b.pop("a2", popAs("Ordered"), popOrdered("2"), popAtMost(1))

	kept := b.readFrom(0, "*")
	b.client.ok(code.ConsumerSendMsgBack, back("Push", kept[0].PhyOffset(), 1), nil)
	b.client.ok(code.ConsumerSendMsgBack, back("Push", kept[1].PhyOffset(), -1), nil)
	b.equal("dead letters", bodies(b.all("%DLQ%Push", 0)), []string{"c1"})
	b.until("the retry is delivered", func() bool { return fmt.Sprint(bodies(b.all("%RETRY%Push", 0))) == "[a2]" })
}

func TestCompactionByAgeKeepsMarkersForAWhile(t *testing.T) {
	t.Parallel()
	b := startCompacting(t, "compactionScheduleInternal", "20", "metricsExporterType", "PROM",
		"metricsPromExporterPort", "0", "metricsPromExporterHost", "127.0.0.1")
	b.update("a1 b1 c1 a2 b-")
	empty := sendToQueueZero("T")
	empty.Properties = propText(message.PropKeys, "c")
	b.client.ok(code.SendMessage, empty, nil)
	b.awaitContent("3:a2 4:b- 5:")
	b.expectSeries("rocketmq_go_compacted_keys", "", "1")
	b.expectSeries("rocketmq_go_compacted_markers", "", "2")

	b.time.wall.Add(int64(48 * time.Hour)) // A step of the clock does not age them.
	b.update("d1 d2 e1 e-")
	b.awaitContent("3:a2 4:b- 5: 7:d2 9:e-")
	b.setKeys("compactionDeleteRetentionMs=0")
	b.want("during its grace", b.retentionInForce().CompactionDeleteRetentionMs > 0, true)
	b.skip(grace.Time)
	b.awaitContent("3:a2 7:d2 9:e-") // The last message of a queue always stays.
}

func TestMarkersAgeAcrossMastersWhateverTheirClocksSay(t *testing.T) {
	t.Parallel()
	b := startCompacting(t, "compactionScheduleInternal", "20")
	b.update("a1 a- b1")
	b.awaitContent("1:a- 2:b1")
	b.skip(13 * time.Hour)
	b.update("b2 b3")
	b.awaitContent("1:a- 4:b3")
	b.update("b4 b5") // The pass that removes b4 follows one that has logged the age of the marker.
	b.awaitContent("1:a- 6:b5")

	b.stop()
	b.time.wall.Add(int64(48 * time.Hour))
	b.start()
	b.update("b6 b7")
	b.awaitContent("1:a- 8:b7")
	b.skip(12 * time.Hour)
	b.awaitContent("8:b7")
}

func TestFullCompactedTopicTakesOnlyWhatDoesNotGrowIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startCompacting(t, "compactionMaxTopicBytes", "10000")
		b.client.ok(code.UpdateAndCreateTopic, compacted("U"), nil)
		value := strings.Repeat("x", 4000)
		request := func(key string, props ...string) *header.SendMessageRequest {
			h := sendToQueueZero("T")
			h.Properties = propText(append(props, message.PropKeys, key)...)
			return h
		}
		isFull := func(c adminext.Condition) bool { return c.Name == adminext.CompactedTopicFull && c.Subject == "T" }
		for range 20 { // Replaced messages do not count.
			b.client.ok(code.SendMessage, request("a"), value)
		}
		b.client.ok(code.SendMessage, request("b"), value)
		time.Sleep(3 * time.Second)
		b.equal("the status warns", slices.ContainsFunc(b.alerts.Report().Conditions, isFull), true)
		b.client.ok(code.SendMessage, request("c"), value)
		b.client.ok(code.SendMessage, request("c"), value)
		time.Sleep(time.Second) // The store by itself would write no checkpoint yet.

		const remark = "its limit is 10000"
		b.client.refused(code.SendMessage, request("d"), "x", code.ServiceNotAvailable, remark)
		b.client.refused(code.SendMessage, request("a"), value+"x", code.ServiceNotAvailable, remark)
		b.client.refused(code.SendMessage, request("a", "more", value), value, code.ServiceNotAvailable, remark)
		deletion := request("d", rocketmq.PropCompactionDelete, "true")
		b.client.refused(code.SendMessage, deletion, value, code.ServiceNotAvailable, remark)
		batch := sendToQueueZero("T")
		batch.Batch = header.Some(true)
		b.client.refused(code.SendBatchMessage, (*header.SendMessageRequestV2)(batch),
			message.AppendBatchItem(nil, 0, []byte(value+"x"), message.Props(propText(message.PropKeys, "a"))),
			code.ServiceNotAvailable, remark)
		b.client.ok(code.SendMessage, request("a"), value)
		b.client.send("U", 0, value, message.PropKeys, "a")
		b.update("a- b- e-")
		time.Sleep(3 * time.Second)
		b.client.ok(code.SendMessage, request("d"), "x")
		b.equal("the status warns", slices.ContainsFunc(b.alerts.Report().Conditions, isFull), false)

		b.setKeys("compactionMaxTopicBytes=0")
		total, _, err := b.fs.Usage(b.store.Dir())
		check.NoError(t, err)
		_, limit := b.compactionLimits.Use("T")
		b.equal("the default limit", limit, total/10)
	})
}

func TestCompactedTopicRefusals(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	const missing = "Required message key is missing"
	h := sendToQueueZero("T")
	for props, remark := range map[string]string{
		"": missing, propText(message.PropKeys, " "): missing, propText(message.PropDelay, "1"): missing,
		propText(message.PropKeys, "a", rocketmq.PropCompactionDelete, "yes"): "COMPACTION_DELETE is true or false",
	} {
		h.Properties, h.Batch = props, header.Some(false)
		b.client.refused(code.SendMessage, h, "x", code.MessageIllegal, remark)
		batch := message.AppendBatchItem(nil, 0, []byte("x"), message.Props(propText(message.PropKeys, "a")))
		batch = message.AppendBatchItem(batch, 0, []byte("x"), message.Props(props))
		h.Properties, h.Batch = "", header.Some(true)
		b.client.refused(code.SendBatchMessage, (*header.SendMessageRequestV2)(h), batch, code.MessageIllegal, remark)
	}
	b.expectContent("")
	for h, remark := range map[*header.CreateTopicRequest]string{
		compacted("T", "+reserve.time=1"): "never expires", compacted("%DLQ%G"): "without a key",
		compacted("U", "+message.type=PRIORITY"): "one queue",
	} {
		b.client.refused(code.UpdateAndCreateTopic, h, nil, code.SystemError, remark)
	}
	b.client.refused(code.UpdateAndCreateStaticTopic, newTopic("T", 1), `{"topic":"T"}`, code.InvalidParameter,
		"both a compacted and a static topic")

	const retire = `{"stage":1,"heirs":["other"]%s}`
	b.client.refused(code.SetRetirement, nil, fmt.Sprintf(retire, ""), code.InvalidParameter, "abandon them: T")
	b.client.ok(code.SetRetirement, nil, fmt.Sprintf(retire, `,"abandonedTopics":["T"]`))
	b.client.refused(code.UpdateAndCreateTopic, compacted("U"), nil, code.SystemError, "being retired")
}

func TestEmptiedAndDeletedCompactedTopics(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1 b1")
	b.expireLog()
	b.client.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.awaitMinOffset(2)
	b.update("c1")
	b.expireLog()
	b.equal("content", withOffsets(b.readFrom(2, "*")), "2:c1")
	b.equal("the others are erased", b.derived.compaction.Queues("T")[0].Survivors, int64(1))

	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.ok(code.UpdateAndCreateTopic, compacted("T"), nil)
	b.update("d1 e1 d2 d3")
	b.expireLog()
	b.expectContent("1:e1 3:d3")
}

func TestHeldBackMessagesCountWhenTheyAreDelivered(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.client.send("T", 0, "timer", message.PropKeys, "a", message.PropTimerDelaySec, "3600")
	b.client.send("T", 0, "level", message.PropKeys, "b", message.PropDelay, "16")
	b.update("a1 b1")
	b.skip(40 * time.Minute)
	b.until("the level is due", func() bool { return len(b.all("T", 0)) == 3 })
	b.skip(40 * time.Minute)
	b.until("the timer is due", func() bool { return len(b.all("T", 0)) == 4 })
	b.expireLog()
	b.expectContent("2:level 3:timer")

	b.client.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 2), nil) // Transactions go to queue 1.
	committed := b.client.begin("committed", message.PropKeys, "c")
	rolledBack := b.client.begin("rolled back", message.PropKeys, "c")
	b.client.send("T", 1, "plain", message.PropKeys, "c")
	b.client.ok(code.EndTransaction, committed, nil)
	b.client.ok(code.EndTransaction, rollbackOf(rolledBack), nil)
	b.until("the commit is stored", func() bool { return len(b.all("T", 1)) == 2 })
	b.expireLog()
	_, got := b.client.pull("Pullers", "T", 1, 0)
	b.equal("queue 1", withOffsets(got), "1:committed")
}

func TestWipedReplicasAndBackupsGetTheSurvivors(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := &coldGroup{t: t, keys: map[string]string{
			"enableControllerMode": "true", "controllerAddr": startController(t), "minInSyncReplicas": "1",
		}}
		first, second := g.join(expiringKeys...), g.join(expiringKeys...)
		first.client.ok(code.UpdateAndCreateTopic, compacted("T"), nil)
		first.update("a1 b1 a2 c1 c-")
		first.expireLog(second.testBroker)
		const want = "1:b1 2:a2 4:c-"
		wiped := g.join(expiringKeys...)
		g.kill(first.testBroker).expectContent(want)
		g.kill(second.testBroker)
		wiped.expectContent(want)
		wiped.update("b2")

		keys := map[string]string{"storePathRootDir": restoredStore(t, wiped.testBroker, func() {})}
		keys[expiringKeys[0]] = expiringKeys[1]
		startBroker(t, keys).expectContent("2:a2 4:c- 5:b2")
	})
}

// exportAsJava stops the broker, exports its store, and removes all that a Java store lacks.
func (b *testBroker) exportAsJava() (root string) {
	b.stop()
	cfg := check.Must(StoreConfig(b.conf.Load()))
	if err := store.Export(cfg, vfs.Unsynced{}, zap.NewNop(), b.t.TempDir()); err == nil {
		b.t.Error("an export to another folder has left the compacted topics behind")
	}
	check.NoError(b.t, store.Export(cfg, vfs.Unsynced{}, zap.NewNop(), cfg.Root+"/config"))
	own := check.Must(filepath.Glob(cfg.Root + "/castor.*"))
	for _, path := range append(own, cfg.Root+"/projections", cfg.Root+"/state.db") {
		check.NoError(b.t, os.RemoveAll(path))
	}
	return cfg.Root
}

func TestCompactedTopicsGoToJavaAndBack(t *testing.T) {
	t.Parallel()
	b := startCompacting(t, "compactionMappedFileSize", "1000", "compactionCqMappedFileSize", "140")
	b.update("a1 b1 c1 d1 e1 b- a2 f1")
	b.expireLog()
	b.update("c2")
	b.expireLog()
	b.update("d2")
	root := b.exportAsJava()
	files := check.Must(filepath.Glob(root + "/compaction/compactionLog/T/0/*"))
	b.equal("files", len(files), 3)
	b.equal("the second", filepath.Base(files[1]), "00000000000000000966")
	check.NoError(t, os.Rename(files[1], files[1]+".delete")) // Java was killed during its swap.

	intact := check.Must(os.ReadFile(files[0]))
	for name, damaged := range map[string][]byte{
		"a changed body": bytes.Replace(intact, []byte("e1"), []byte("e2"), 1),
		"a hole":         append(make([]byte, 64), intact[64:]...),
	} {
		check.NoError(t, os.WriteFile(files[0], damaged, 0o600))
		_, err := New(b.conf.Load(), Options{})
		if err == nil || !strings.Contains(err.Error(), files[0]+" is damaged") {
			t.Fatalf("the take-over of a file with %s: %v", name, err)
		}
		b.equal("files of Castor", check.Must(filepath.Glob(root+"/castor.*")), []string(nil))
	}
	// The CommitLog still has the last message.
	last := check.Must(os.ReadFile(files[2]))
	check.NoError(t, os.WriteFile(files[2], bytes.Replace(last, []byte("d2"), []byte("d3"), 1), 0o600))
	check.NoError(t, os.WriteFile(files[0], intact, 0o600))
	b.start()
	check.NoError(t, os.WriteFile(files[2], last, 0o600))
	const want = "4:e1 5: 6:a2 7:f1 8:c2 9:d2"
	b.expectContent(want)
	b.client.ok(code.ConsumerSendMsgBack, back("Push", b.readFrom(0, "*")[0].PhyOffset(), -1), nil)
	b.equal("dead letters", bodies(b.all("%DLQ%Push", 0)), []string{"e1"})
	b.change(b.pop("e1", popAtMost(1))[0], 0)
	b.until("the retry is stored", func() bool { return len(b.all("%RETRY%G_T", 0)) == 1 })

	// A Java broker that starts without an export finds outdated files, which must not count.
	b.update("e2")
	b.expireLog()
	b.stop()
	check.NoError(t, os.WriteFile(root+"/abort.bak", nil, 0o600))
	check.NoError(t, os.RemoveAll(root+"/consumequeue/T"))
	b.start()
	b.update("g1")
	b.expectContent("5: 6:a2 7:f1 8:c2 9:d2 10:e2 11:g1")
}

func TestTopicThatAnEarlierReleaseTookOverIsCompacted(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, append(expiringKeys, "compactionScheduleInternal", "20")...)
	b.update("a1 b1 a2")
	imported := *b.meta.Topic("T")
	imported.Attributes = map[string]string{rocketmq.CleanupAttribute: "COMPACTION"}
	check.NoError(t, b.commit(state.TopicPut(&imported)))
	b.restartAtLevel1()
	b.awaitContent("1:b1 2:a2")
	b.expireLog()
	b.expectContent("1:b1 2:a2")
}

// damage overwrites a byte of the last record of T with a body. It lies at a distance from the start.
func (b *testBroker) damage(text string, distance func(*message.View) int) {
	for _, v := range b.readFrom(0, text[:1]) {
		if string(v.Body()) == text {
			f := check.Must(os.OpenFile(b.store.Dir("commitlog", fmt.Sprintf("%020d", 0)), os.O_WRONLY, 0))
			check.Must(f.WriteAt([]byte{0x7F}, v.PhyOffset()+int64(distance(&v))))
			check.NoError(b.t, f.Close())
		}
	}
}

func inMagic(*message.View) int       { return 4 }
func inQueueOffset(*message.View) int { return 27 }
func inBody(v *message.View) int      { return bytes.LastIndex(v.Bytes(), v.Body()) }

func TestDamagedRecordCostsOnlyItsKey(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1 b1 c1 d1")
	check.NoError(t, b.store.Sync())
	b.update("a- b-2 c2 e1")
	b.damage("a-", inMagic)
	b.damage("b-2", inBody)
	b.damage("c2", inQueueOffset)
	check.NoError(t, b.store.Sync())
	b.expireLog()
	b.expectContent("3:d1 7:e1")
	check.Equal(t, "lost records", b.journal.LostRecords(), 3)
}

// Another replica may have the record, and would then keep a key that this one has lost.
func TestReplicaNeverGivesUpAKey(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.journal.ReportDamage(b.log, func() bool { return true })
	b.update("a-1 b1")
	b.damage("a-1", inBody)
	for range 4 {
		check.Equal(t, "the checkpoint waits", strings.Contains(fmt.Sprint(b.store.Sync()), `the key "a"`), true)
		check.Equal(t, "a repair is wanted", b.store.Damaged(), true)
		b.time.skipped.Add(int64(6 * time.Minute))
	}
	b.update("a2")
	check.NoError(t, b.store.Sync())
	check.Equal(t, "survivors", b.derived.compaction.Queues("T")[0].Survivors, 2)
	check.Equal(t, "lost records", b.journal.LostRecords(), 0)
}

// damageSurvivor changes a text in the file of the survivors, whose path it returns.
func (b *testBroker) damageSurvivor(text string) string {
	path := b.store.Dir("projections", "compaction", "survivors.db")
	data, f := check.Must(os.ReadFile(path)), check.Must(os.OpenFile(path, os.O_WRONLY, 0))
	for at := range data {
		if bytes.HasPrefix(data[at:], []byte(text)) {
			check.Must(f.WriteAt([]byte{0x7F}, int64(at)))
		}
	}
	check.NoError(b.t, f.Close())
	return path
}

func TestReadersWaitAtADamagedSurvivor(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1 b-intact c1")
	b.expireLog()
	kept := b.readFrom(0, "*")
	path := b.damageSurvivor("b-intact")
	reply := b.client.ok(code.PullMessage, pullRequest("Pullers", "T", 0, 0), nil)
	next, _ := reply.Ext("nextBeginOffset")
	b.equal("the first pull", withOffsets(b.client.records(reply.Body))+" "+next, "0:a1 1")
	b.client.refused(code.PullMessage, pullRequest("Pullers", "T", 0, 1), nil, code.SystemError, "damaged")
	b.pop("a1")
	b.client.refused(code.PopMessage, popHeader(), nil, code.SystemError, "damaged")
	_, err := b.journal.ReadOriginal(kept[1].PhyOffset(), nil, new(message.View))
	b.equal("a retry waits", err != nil && !errors.Is(err, journal.ErrLost), true)
	b.awaitStatus("sick", path)
	b.equal("log lines", b.logs.FilterMessageSnippet("a file of the store is unusable").Len(), 1)

	b.update("b2")
	b.restart()
	b.expectContent("0:a1 2:c1 3:b2")
	b.pop("c1")
}

func TestReplicaHealsItsSurvivors(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := &coldGroup{t: t, keys: map[string]string{
			"enableControllerMode": "true", "controllerAddr": startController(t), "minInSyncReplicas": "1",
		}}
		master, follower := g.join(expiringKeys...), g.join(expiringKeys...)
		master.client.ok(code.UpdateAndCreateTopic, compacted("T"), nil)
		master.update("a1 b-intact c-1")
		follower.awaitContent("0:a1 1:b-intact 2:c-1")
		follower.damage("c-1", inBody)
		follower.until("the record is repaired", func() bool { return follower.store.Sync() == nil })
		master.expireLog(follower.testBroker)
		follower.expectContent("0:a1 1:b-intact 2:c-1")

		follower.damageSurvivor("b-intact")
		time.Sleep(time.Minute) // The scrubber begins.
		follower.until("the damage is found and healed", func() bool {
			reports := follower.logs.FilterMessageSnippet("a file of the store is unusable")
			return reports.Len() > 0 && follower.store.Ill() == nil
		})
		g.awaitMaster()
		g.kill(master.testBroker).expectContent("0:a1 1:b-intact 2:c-1")
	})
}

func TestBrokerDoesNotStartWithoutItsSurvivors(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1 b1")
	b.expireLog()
	b.update("c1")
	b.stop()
	dir := b.store.Dir("projections")
	refused := func(part string) {
		t.Helper()
		if _, err := New(b.conf.Load(), Options{}); err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("the start: %v, want %q", err, part)
		}
	}
	acceptLoss := func() {
		cfg := check.Must(StoreConfig(b.conf.Load()))
		cfg.AcceptLoss = true
		check.NoError(t, check.Must(store.Open(cfg, b.disk, b.clk, zap.NewNop())).Close())
		b.start()
	}
	check.NoError(t, os.WriteFile(dir+"/applied.json", []byte("x"), 0o600))
	refused("applied.json")
	acceptLoss()
	b.expectContent("0:a1 1:b1 2:c1")
	b.stop()

	check.NoError(t, os.RemoveAll(dir+"/compaction"))
	for range 2 {
		refused("projections/compaction")
	}
	acceptLoss()
	b.until("the topic is compacted again", func() bool { return b.derived.compaction.Queues("T")[0].End == 3 })
	b.expireLog()
	b.expectContent("2:c1")
}

func TestSurvivorsWithColdStorageAndLMQs(t *testing.T) {
	t.Parallel()
	b := startColdStoreBroker(t, "coldStorePath", t.TempDir(), "enableLmq", "true", "enableMultiDispatch", "true",
		"compactionScheduleInternal", "20")
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.ok(code.UpdateAndCreateTopic, compacted("T"), nil)
	for _, text := range []string{"a1", "b1", "a2"} {
		b.client.send("T", 0, text, message.PropKeys, text[:1], message.PropMultiDispatch, "%LMQ%x")
	}
	b.awaitColdOnly(b.sealSegment())
	b.update("c1")
	b.awaitContent("1:b1 2:a2 3:c1")
	b.until("the LMQ, which is not compacted, is read", func() bool {
		reply := b.client.call(code.PullMessage, pullRequest("Pullers", "%LMQ%x", 0, 0), nil)
		return fmt.Sprint(bodies(b.client.records(reply.Body))) == "[a1 b1 a2]"
	})
}

func TestSurvivorsAreServedDuringAndAfterAFork(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1 b1 a2")
	b.pop("a1 b1 a2", popAs("other"))
	b.expireLog()
	b.update("b2")
	b.journal.Active().Stop()
	check.NoError(t, b.store.BeginMasterFork(b.store.ApplyToFork))
	b.journal.NewTerm(0).Start()
	b.expectContent("2:a2 3:b2")
	b.ack(b.pop("a2", popAtMost(1))...)
	b.journal.Active().Stop()
	check.NoError(t, b.store.EndFork())
	b.journal.NewTerm(0).Start()
	b.update("a3")
	b.expireLog()
	b.expectContent("3:b2 4:a3")
}

func TestReadsOfSurvivorsAreExact(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1 b1 a2 b2 c1")
	b.expireLog()
	q := b.store.Queues.Get("T", 0)
	_, err := b.store.Unit(q, 1)
	b.equal("a gap has no unit", err != nil, true)
	var p store.Plan
	check.NoError(t, b.store.Read(&p, q, 0, store.Limits{Count: 32, Bytes: 1, ScanUnits: 32}, store.Filter{}, false))
	b.equal("a read that is limited in bytes", fmt.Sprint(p.Count, p.Next), "1 3")
}
