package broker

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// coldStoreKeys make a broker delete each small segment as soon as cold storage allows it.
var coldStoreKeys = []string{
	"mappedFileSizeCommitLog", "65536", "fileReservedTime", "0", "cleanResourceInterval", "100",
	"coldStoreReadTimeout", "30000", "coldStoreCacheSize", "1048576", "waitTimeMillsInPullQueue", "30000",
	"deleteWhen", "00;01;02;03;04;05;06;07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
}

func startColdStoreBroker(t *testing.T, config ...string) popBroker {
	return startPopBroker(t, 2, slices.Concat(coldStoreKeys, config)...)
}

// sealSegment fills the current segment and returns the previous end of the log.
func (b *testBroker) sealSegment() int64 {
	end := b.store.Log.End()
	for range 3 {
		b.client.send("Padding", 0, strings.Repeat("x", 30_000))
	}
	return end
}

func (b *testBroker) awaitColdOnly(end int64) {
	b.t.Helper()
	b.until("the local segments are deleted", func() bool { return b.store.Log.Min() >= end })
}

// awaitPulled pulls queue 0 of T from its start, and retries as a client would.
func (b *testBroker) awaitPulled(want string) (got []message.View) {
	b.t.Helper()
	b.until("all messages are pulled", func() bool {
		reply := b.client.call(code.PullMessage, pullRequest("Pullers", "T", 0, int64(len(got))), nil)
		if code.Response(reply.Code) == code.PullOffsetMoved {
			b.t.Fatalf("offset %d has moved", len(got))
		}
		got = append(got, b.client.records(reply.Body)...)
		return strings.Join(bodies(got), " ") == want
	})
	return got
}

func coldObjects(folder string) []string {
	paths, _ := filepath.Glob(folder + "/*/*/*") // The pattern is valid.
	return paths
}

// unmount makes a folder unavailable until the result is called.
func unmount(t *testing.T, folder string) (mount func()) {
	rename := func(from, to string) {
		check.NoError(t, os.Rename(from, to))
	}
	rename(folder, folder+"-away")
	return func() { rename(folder+"-away", folder) }
}

var queryForKeyK = header.QueryMessageRequest{Topic: "T", Key: "k", MaxNum: 10, EndTimestamp: 1 << 60}

func TestColdStoreOutage(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string][]string{"intact": nil, "restoring": {"consumequeue", "index"}} {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			b := startColdStoreBroker(t, "coldStorePath", folder, "messageDelayLevel", "30m")
			b.fill(0, "a b c", message.PropKeys, "k")
			b.client.send("Later", 0, "delayed", message.PropDelay, "1")
			b.awaitColdOnly(b.sealSegment())
			first := b.awaitPulled("a b c")[0]
			b.client.pull("Rewound", "T", 0, 0)
			leased := b.pop("a b", popAtMost(2))

			b.stop()
			for _, dir := range lost {
				b.equal("removal", os.RemoveAll(b.store.Dir(dir)), nil)
			}
			mount := unmount(t, folder)
			b.start()
			b.ack(leased[0])
			reads := map[code.Request]header.Appender{
				code.PullMessage:         pullRequest("Pullers", "T", 0, 0),
				code.PopMessage:          popHeader(popAs("New")),
				code.QueryMessage:        &queryForKeyK,
				code.ViewMessageByID:     &header.ViewMessageRequest{Offset: first.PhyOffset()},
				code.ConsumerSendMsgBack: back("Pullers", first.PhyOffset(), 1),
				code.SearchOffsetByTimestamp: &header.SearchOffsetRequest{
					Topic: "T", Timestamp: first.StoreTimestamp(),
				},
				code.InvokeBrokerToResetOffset: &header.ResetOffsetRequest{
					Topic: "T", Group: "Rewound", Timestamp: first.StoreTimestamp(), IsForce: true,
				},
			}
			if lost != nil {
				reads[code.GetMinOffset] = &header.GetMinOffsetRequest{Topic: "T"}
			}
			for request, h := range reads {
				b.client.refused(request, h, nil, code.SystemBusy, "cold storage")
			}
			b.fill(1, "local")
			b.ack(b.pop("local")...)
			b.skip(popInvisible)
			end := b.sealSegment()
			b.awaitStatus("coldStoreFailing", "true")
			b.until("the delayed message is delivered from its local copy", func() bool {
				return b.store.Queues.GetOrCreate("Later", 0).Max() == 1
			})

			mount()
			b.awaitColdOnly(end)
			b.until("the restore is done", func() bool { return b.gauges.Status()["coldStoreRestoring"] == "false" })
			b.awaitPulled("a b c")
			b.equal("by key", len(b.client.records(b.client.ok(code.QueryMessage, &queryForKeyK, nil).Body)), 3)
			for request, h := range reads {
				b.client.ok(request, h, nil)
			}
			b.skip(time.Minute)
			var popped []string
			// A pop that finds a local retry first returns without reading cold storage.
			b.until("both messages are popped", func() bool {
				for _, d := range b.deliveries(b.client.call(code.PopMessage, popHeader(), nil)) {
					popped = append(popped, string(d.Body()))
				}
				return len(popped) >= 2
			})
			b.equal("popped", fmt.Sprint(sorted(popped)), "[b c]")
			b.until("the delayed message arrives", func() bool { _, n := b.offsets.Bounds("Later", 0); return n == 1 })
		})
	}
}

func TestDelayedMessageKeepsItsTimeWhenItsColdUnitIsDamaged(t *testing.T) {
	t.Parallel()
	b := startColdStoreBroker(t, "coldStorePath", t.TempDir(), "messageDelayLevel", "30m 1s")
	for range 2 {
		b.client.send("Later", 0, "delayed", message.PropDelay, "1")
	}
	b.awaitColdOnly(b.sealSegment())
	b.stop()
	path := b.store.Dir("consumequeue", "SCHEDULE_TOPIC_XXXX", "0", fmt.Sprintf("%020d", 0))
	units := check.Must(os.ReadFile(path))
	units[19] ^= 1
	check.NoError(t, os.WriteFile(path, units, 0o600))
	b.start()

	delivered := func(topic string) int64 { return b.store.Queues.GetOrCreate(topic, 0).Max() }
	b.client.send("Soon", 0, "delayed", message.PropDelay, "2")
	b.skip(time.Minute)
	b.until("the next level is served", func() bool { return delivered("Soon") == 1 })
	b.equal("early messages", delivered("Later"), int64(0))
	b.skip(30 * time.Minute)
	b.until("both messages arrive", func() bool { return delivered("Later") == 2 })
}

func TestRecordLeftOutOfColdStorageIsReportedAfterARestart(t *testing.T) {
	t.Parallel()
	b := startColdStoreBroker(t, "coldStorePath", t.TempDir())
	b.fill(0, "spoiled")
	path := b.store.Log.Segments()[0].Path
	at := bytes.Index(check.Must(os.ReadFile(path)), []byte("spoiled"))
	segment := check.Must(os.OpenFile(path, os.O_WRONLY, 0))
	check.Must(segment.WriteAt([]byte("x"), int64(at)))
	check.NoError(t, segment.Close())
	b.awaitColdOnly(b.sealSegment())
	b.until("the loss is logged", func() bool { return len(b.account.Missed(adminext.MissQuery{})) == 1 })
	b.stop()
	b.start()
	b.equal("the alerts", b.client.conditions(), "CastorMessageGivenUp")
}

func TestColdStoreRetention(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	b := startColdStoreBroker(t, "coldStorePath", folder, "coldStoreReservedTime", "3")
	awaitMin := func(want int64) {
		b.until("the queue has expired", func() bool { low, _ := b.offsets.Bounds("T", 0); return low == want })
	}
	b.fill(0, "old")
	b.awaitColdOnly(b.sealSegment())
	oldest := folder + "/" + b.store.ColdStatus().Catalog.Segments[0].Key
	b.skip(2 * time.Hour)
	b.fill(0, "new")
	b.awaitColdOnly(b.sealSegment())
	b.awaitPulled("old new")
	b.skip(2 * time.Hour)
	awaitMin(1)
	b.until("the object is deleted", func() bool { return !slices.Contains(coldObjects(folder), oldest) })

	refusal := b.client.call(code.UpdateBrokerConfig, nil, "coldStoreReservedTime=0").Err()
	b.equal("0 is refused", strings.Contains(fmt.Sprint(refusal), "coldStoreDeleteAll"), true)
	b.setKeys("coldStoreDeleteAll=true")
	awaitMin(2)
	b.awaitColdOnly(b.sealSegment())
	b.until("all objects are deleted", func() bool { return len(coldObjects(folder)) == 0 })
}

func TestColdStoreAfterRestoreOfBackup(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	b := startColdStoreBroker(t, "coldStorePath", folder)
	b.fill(0, "a b")
	b.awaitColdOnly(b.sealSegment())
	root := restoredStore(t, b.testBroker, func() {})
	startColdStoreBroker(t, "coldStorePath", folder, "storePathRootDir", root, "brokerName", "copy").awaitPulled("a b")
}

func TestColdStoreBucketKeys(t *testing.T) {
	t.Parallel()
	keys := map[string]string{
		"coldStorePath":        "s3://history",
		"objectStoreAccessKey": "hidden-id", "objectStoreSecretKey": "hidden-key", "objectStoreRegion": "north-7",
		"objectStoreVirtualHost": "false", "objectStoreCAFile": filepath.Join(t.TempDir(), "ca.pem"),
		"mappedFileSizeCommitLog": "65536", "cleanResourceInterval": "100",
	}
	var seen atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signed, _ := regexp.MatchString(`hidden-id/\d+/north-7/`, r.Header.Get("Authorization"))
		seen.CompareAndSwap(false, signed && strings.HasPrefix(r.URL.Path, "/history/DefaultCluster/b/"))
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(server.Close)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	check.NoError(t, os.WriteFile(keys["objectStoreCAFile"], certificate, 0o600))
	keys["objectStoreEndpoint"] = server.URL
	b := startBroker(t, keys)
	b.sealSegment()
	b.until("a signed upload is refused", func() bool {
		return seen.Load() && b.logs.FilterMessageSnippet("cold storage cannot be updated").Len() > 0
	})
	shown := fmt.Sprint(string(b.client.ok(code.GetBrokerConfig, nil, nil).Body), b.gauges.Status(), b.logs.All())
	if strings.Contains(shown, "hidden-") {
		t.Errorf("a credential is shown: %s", shown)
	}
	for _, key := range []string{"coldStorePath", "objectStoreEndpoint", "objectStoreSecretKey"} {
		b.client.refused(code.UpdateBrokerConfig, nil, key+"=x", code.NoPermission, "")
	}
}

// startKillable is like startBroker, but stop then neither hands over nor unregisters.
func startKillable(t *testing.T, keys map[string]string) *testBroker {
	b := newTestBroker(t, clock.Real{}, keys)
	b.stopCause = ErrKilled
	b.start()
	return b
}

func TestColdStoreFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := newColdGroup(t)
		folder, master := g.folder, g.join().testBroker
		g.join()
		g.join()
		master.setKeys("coldStoreUploadBytesPerSecond=1")
		master.client.send("T", 0, "a", message.PropKeys, "k")
		end := master.sealSegment()
		master.until("the upload has begun", func() bool { return master.store.ColdStatus().Catalog.Planned.Key != "" })
		interrupted := folder + "/" + master.store.ColdStatus().Catalog.Planned.Key

		master = g.kill(master)
		for _, b := range g.live {
			b.awaitColdOnly(end)
			b.awaitPulled("a")
		}
		if got := coldObjects(folder); !slices.Equal(got, []string{interrupted}) {
			t.Errorf("objects %v, want %s", got, interrupted)
		}

		mount := unmount(t, folder) // A new replica joins and is elected without the bucket.
		fresh := g.join().testBroker
		for master = g.awaitMaster(); master != fresh; {
			master = g.kill(master)
		}
		fresh.client.send("T", 0, "b")
		fresh.client.refused(code.PullMessage, pullRequest("Pullers", "T", 0, 0), nil, code.SystemBusy, "cold storage")
		mount()
		fresh.awaitColdOnly(fresh.sealSegment())
		fresh.awaitPulled("a b")
		fresh.until("the key is found", func() bool {
			return fresh.client.call(code.QueryMessage, &queryForKeyK, nil).Err() == nil
		})
	})
}

func TestMessagesOfAnObjectThatWasGivenUpAreMissed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		folder := t.TempDir()
		b := startColdStoreBroker(t, "coldStorePath", folder)
		var lost string
		for _, body := range []string{"a", "lost", "c"} {
			at := b.store.Log.End()
			b.client.send("T", 0, body)
			b.awaitColdOnly(b.sealSegment())
			if body == "lost" {
				lost = b.store.ColdStatus().Catalog.Find(at).Key
			}
		}
		check.NoError(t, os.Remove(folder+"/"+lost))
		b.awaitStatus("coldStoreBadObjectKeys", lost+" is missing")
		b.client.ok(code.GiveUpColdObject, nil, lost)

		b.awaitPulled("a c")
		b.pop("a c")
		b.restart()
		b.equal("missed", b.client.missed(), "G T 0 1-2 1 damaged; Pullers T 0 1-2 1 damaged")
	})
}
