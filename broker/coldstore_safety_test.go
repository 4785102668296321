package broker

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestColdStoreSurvivesClockJump(t *testing.T) {
	t.Parallel()
	b := startColdStoreBroker(t, "coldStorePath", t.TempDir(), "coldStoreReservedTime", "-1")
	b.fill(0, "a")
	b.skip(time.Hour)
	b.awaitColdOnly(b.sealSegment())
	b.time.wall.Add(int64(365 * 24 * time.Hour))
	b.awaitColdOnly(b.sealSegment())
	b.awaitPulled("a")

	b.setKeys("coldStoreReservedTime=720")
	b.skip(10 * time.Minute) // The time of grace.
	b.awaitColdOnly(b.sealSegment())
	b.awaitColdOnly(b.sealSegment())
	b.awaitPulled("a")
	b.equal("failing", b.gauges.Status()["coldStoreFailing"], "true")
	b.equal("warnings", b.logs.FilterMessageSnippet("check the clock").Len(), 1)
	b.skip(7 * time.Minute)
	b.until("the segment expires", func() bool { low, _ := b.offsets.Bounds("T", 0); return low == 1 })
}

func TestColdStoreIgnoresTieredKeys(t *testing.T) {
	t.Parallel()
	private := t.TempDir()
	for _, keys := range [][]string{
		{"tieredStoreFilePath", private, "tieredStoreFileReservedTime", "0"},
		{"objectStoreBucket", "history", "objectStoreEndpoint", "127.0.0.1"},
		{"tieredStoreFilePath", private + "/missing", "tieredStorageLevel", "FORCE"},
		{"tieredStoreFilePath", private},
	} {
		keys = append(keys, "messageStorePlugIn", "org.apache.rocketmq.tieredstore.TieredMessageStore")
		b := startColdStoreBroker(t, keys...)
		b.fill(0, "a")
		b.awaitColdOnly(b.sealSegment())
		b.equal("location", b.store.ColdStatus().Location, "")
	}
}

func TestColdStoreRestoreKeepsStartOffsets(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	b := startColdStoreBroker(t, "coldStorePath", folder)
	b.fill(0, "a b")
	b.awaitColdOnly(b.sealSegment())
	b.stop()
	b.equal("removal", os.RemoveAll(b.store.Dir("consumequeue")), nil)
	defer unmount(t, folder)()
	b.start()

	// A mirror starts at this offset.
	stats := string(b.client.ok(code.GetTopicStatsInfo, &header.GetTopicStatsInfoRequest{Topic: "T"}, nil).Body)
	if strings.Count(stats, `"minOffset":0`) != 2 {
		t.Errorf("the statistics omit cold messages: %s", stats)
	}
	// A 4.x Java client starts at the end of the queue after any refusal of this request.
	start := header.QueryConsumerOffsetResponse{Offset: -1}
	query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "New", Topic: "T"}
	b.equal("reply", b.client.ok(code.QueryConsumerOffset, query, nil).Decode(&start), nil)
	b.equal("offset", start.Offset, int64(0))
}

func TestColdStoreScrubFindsAFlippedBit(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	b := startColdStoreBroker(t, "coldStorePath", folder, "coldStoreScrubBytesPerSecond", "0")
	b.awaitColdOnly(b.sealSegment() + 1)
	path := coldObjects(folder)[0]
	data, err := os.ReadFile(path)
	b.equal("read", err, nil)
	file := check.Must(os.OpenFile(path, os.O_WRONLY, 0)) // A probe would notice a file that is cut for a moment.
	check.Must(file.WriteAt([]byte{data[100] ^ 1}, 100))
	check.NoError(t, file.Close())
	b.awaitColdOnly(b.sealSegment())
	b.equal("bad objects without a scrub", b.gauges.Status()["coldStoreBadObjects"], "0")
	b.setKeys("coldStoreScrubBytesPerSecond=1000")
	b.awaitStatus("coldStoreBadObjectKeys", "is damaged")
}
