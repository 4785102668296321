package broker

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// A fileHarm returns the new content of a file, or nil to remove it. old is an earlier content, if any.
type fileHarm struct {
	name   string
	change func(data, old []byte) []byte
}

var fileHarms = []fileHarm{
	{"removed", func(_, _ []byte) []byte { return nil }},
	{"emptied", func(_, _ []byte) []byte { return []byte{} }},
	{"cut", func(data, _ []byte) []byte { return data[:writtenSize(data)/2] }},
	{"outdated", func(_, old []byte) []byte { return old }},
	{"zeroed", func(data, _ []byte) []byte {
		sector := writtenSize(data) / 2 / 512 * 512
		clear(data[sector:min(len(data), sector+512)])
		return data
	}},
	{"flipped", func(data, _ []byte) []byte {
		if n := writtenSize(data); n > 0 {
			data[n-1-min(n-1, 4)] ^= 4
		}
		return data
	}},
}

// harmsOfFile returns the harms for the file with an index. A short run gives each file two, in turn.
func harmsOfFile(i int) []fileHarm {
	if half := len(fileHarms) / 2; testing.Short() {
		return []fileHarm{fileHarms[i%half], fileHarms[i%half+half]}
	}
	return fileHarms
}

func writtenSize(data []byte) int { return len(bytes.TrimRight(data, "\x00")) }

// storeFiles returns the content of all files of a stopped broker, by relative path.
func (b *testBroker) storeFiles() map[string][]byte {
	files, dir := map[string][]byte{}, os.DirFS(b.keys["storePathRootDir"])
	check.NoError(b.t, fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name], err = fs.ReadFile(dir, name)
		}
		return err
	}))
	return files
}

// putFile writes a file of the store, or removes it if data is nil.
func (b *testBroker) putFile(name string, data []byte) {
	path := filepath.Join(b.keys["storePathRootDir"], name)
	if data == nil {
		check.NoError(b.t, os.Remove(path))
		return
	}
	check.NoError(b.t, os.MkdirAll(filepath.Dir(path), 0o700))
	check.NoError(b.t, os.WriteFile(path, data, 0o600))
}

// useEveryKind leaves something of each kind of state in the store.
func (b *testBroker) useEveryKind(round string) {
	b.client.ok(code.UpdateAndCreateTopic, compacted("Keys"), nil)
	b.client.createDedupTopic("Once")
	b.client.setQuota("Topic:"+round, "bytesIn", 1<<30)
	b.client.send("T", 0, round, message.PropKeys, "key")
	b.client.send("Idle", 0, round)
	b.client.send("Keys", 0, round, message.PropKeys, round)
	b.client.send("Once", 0, round, message.PropUniqueKey, round)
	b.client.send("%LMQ%q", 0, round)
	b.client.send("T", 1, round, message.PropTimerDelaySec, "80000")
	b.client.begin(round)
	b.client.ok(code.PopMessage, popHeader(), nil)
	check.NoError(b.t, b.commit(state.OffsetPut("Pullers", "T", 0, int64(len(round)))))
}

// mark logs marks until this master and the given followers have the digests of the same one.
func (b *testBroker) mark(followers ...*testBroker) {
	b.until("the digests of a mark", func() bool {
		check.NoError(b.t, b.commit(state.Mark()))
		time.Sleep(50 * time.Millisecond)
		return !slices.ContainsFunc(append(followers, b), func(r *testBroker) bool {
			own, _ := r.store.Digests.Own()
			return own.Mark != b.store.Log.End()
		})
	})
}

// content describes the store by its last digests, and by what a client reads.
func (b *testBroker) content() string {
	own, _ := b.store.Digests.Own()
	parts := maps.Clone(own.Parts)
	if !b.ha.Replicated() { // Each start logs the time of the leases anew.
		parts["pop"] = uint64(b.leases("G").Leased)
	}
	text := fmt.Sprintln(b.store.Level(), parts)
	for _, topic := range []string{"T", "Idle", "Keys", "%LMQ%q", "Padding"} {
		low, end := b.offsets.Bounds(topic, 0)
		text += fmt.Sprint(topic, " ", end, ":")
		for offset := low; offset < end; offset++ {
			h := pullRequest("Pullers", topic, 0, offset)
			h.MaxMsgNums = 1
			for _, v := range b.client.records(b.client.call(code.PullMessage, h, nil).Body) {
				text += fmt.Sprintf(" %d:%.8s:%x", v.QueueOffset(), v.Body(), message.BodyCRC(v.Body()))
			}
		}
		text += "\n"
	}
	return text
}

// isSameContent compares two results of content. A start that doubts the ends of its queues adds a mark to the state.
func isSameContent(a, b string, isMarked bool) bool {
	if !isMarked {
		return a == b
	}
	digest := regexp.MustCompile(`state:\d+`)
	return digest.ReplaceAllString(a, "") == digest.ReplaceAllString(b, "")
}

var harmKeys = map[string]string{
	"mappedFileSizeCommitLog": "65536", "mappedFileSizeConsumeQueue": "2000", "maxHashSlotNum": "16",
	"maxIndexNum": "200", "cleanResourceInterval": "3600000", "transactionCheckInterval": "3600000",
	"transactionTimeOut": "3600000", "maxMessageSize": "32768",
}

// age gives the stores a history, and returns the files that victim had in the middle of it.
func (b *testBroker) age(victim *testBroker, expire bool, group ...*testBroker) (old map[string][]byte) {
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 2), nil)
	b.useEveryKind("first")
	time.Sleep(time.Second)
	victim.stop()
	old = victim.storeFiles()
	victim.start()
	b.until("the group takes sends", func() bool { return b.journal.Accepting() != nil && b.ha.CheckSend() == nil })
	b.useEveryKind("second")
	end := b.sealSegment()
	if expire {
		b.setKeys("fileReservedTime=0")
		for _, r := range append(group, b) {
			b.until("the log expires", func() bool {
				return b.store.Clean(true) == nil && r.store.Clean(true) == nil && r.store.Log.Min() >= end
			})
		}
		b.setKeys("fileReservedTime=72")
	}
	b.client.send("T", 0, "third", message.PropKeys, "key")
	b.sealSegment()
	return old
}

// skipsHarm leaves out a harm that changes nothing, and some queues, whose files are like the others.
func skipsHarm(name string, data, harmed []byte) bool {
	topic := strings.TrimPrefix(filepath.Dir(filepath.Dir(name)), "consumequeue/")
	return harmed != nil && bytes.Equal(data, harmed) ||
		strings.HasPrefix(name, "consumequeue/") && (rocketmq.TopicIs(topic, rocketmq.System) || topic == "Once")
}

func TestReplicaHealsFromAnyHarmToOneFile(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := maps.Clone(harmKeys)
		keys["enableControllerMode"], keys["controllerAddr"], keys["haListenPort"] = "true", startController(t), "0"
		keys["listenPort"] = "10911"
		var group []*testBroker
		inSync := func() bool {
			return len(group[0].ha.Status().Role.SyncStateSet) == len(group) && group[0].journal.Accepting() != nil &&
				!slices.ContainsFunc(group, func(b *testBroker) bool { return b.ha.CheckHealth() != nil })
		}
		for range 3 {
			group = append(group, startBroker(t, keys))
			group[0].until("the replicas are in sync", inSync)
		}
		master, victim := group[0], group[2]
		old := master.age(victim, true, group[1:]...)
		victim.stop()
		cases := 0
		for i, name := range slices.Sorted(maps.Keys(victim.storeFiles())) {
			for _, harm := range harmsOfFile(i) {
				data, err := os.ReadFile(victim.store.Dir(name))
				harmed := harm.change(bytes.Clone(data), old[name])
				if err != nil || skipsHarm(name, data, harmed) { // A copy of the master's store has other files.
					continue
				}
				cases++
				victim.putFile(name, harmed)
				victim.start()
				master.until(name+" was "+harm.name+", and the replica is in sync", inSync)
				master.mark(victim)
				if got, want := victim.content(), master.content(); got != want {
					t.Errorf("%s was %s, and the replica has\n%sinstead of\n%s", name, harm.name, got, want)
				}
				master.until(name+" was "+harm.name+", and the replica is healthy", inSync)
				victim.stop()
			}
		}
		t.Logf("%d cases", cases)
		check.Equal(t, "the store has the usual files", cases > 15*len(harmsOfFile(0)), true)
	})
}

func TestSingleBrokerRebuildsOrNamesAHarmedFile(t *testing.T) {
	for _, expired := range []bool{false, true} {
		t.Run(fmt.Sprint("expired=", expired), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { harmSingleBroker(t, expired) })
		})
	}
}

func harmSingleBroker(t *testing.T, expired bool) {
	b := startBroker(t, harmKeys)
	old := b.age(b, expired)
	b.restart()
	b.client.pull("Pullers", "T", 0, 0) // This creates the consumer group.
	time.Sleep(time.Minute)             // The offsets of pops are logged.
	b.mark()
	want := b.content()
	b.stop()
	good := b.storeFiles()
	for i, name := range slices.Sorted(maps.Keys(good)) {
		for _, harm := range harmsOfFile(i) {
			harmed := harm.change(bytes.Clone(good[name]), old[name])
			// The log cannot be rebuilt. Other tests show how its damage is reported.
			if skipsHarm(name, good[name], harmed) || strings.HasPrefix(name, "commitlog/") {
				continue
			}
			check.NoError(t, os.RemoveAll(b.keys["storePathRootDir"]))
			for name, data := range good {
				b.putFile(name, data)
			}
			b.putFile(name, harmed)
			what := name + " was " + harm.name
			if err := b.tryStart(); err != nil {
				owner := strings.Split(strings.TrimPrefix(name, "projections/"), "/")[0]
				named := strings.Contains(err.Error(), owner) && strings.Contains(err.Error(), "accept-loss")
				if !expired || !named {
					t.Errorf("%s: %v", what, err)
				}
				continue
			}
			b.mark()
			if got := b.content(); !isSameContent(got, want, expired && name == "castor.queues") {
				t.Errorf("%s, and the broker has\n%sinstead of\n%s", what, got, want)
			}
			b.stop()
		}
	}
}
