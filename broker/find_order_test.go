package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/observe/locate"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// readClock advances by a millisecond with each read of the key index, and not otherwise.
type readClock struct {
	clock.Real
	reads atomic.Int64
}

func (c *readClock) Now() time.Time { return time.UnixMilli(c.reads.Load()) }

func TestFindReadsTheNewestKeysOfAllTopicsFirst(t *testing.T) {
	t.Parallel()
	const topics, messages = 40, 3000 // They fill 300 index files.
	disk := new(readClock)
	b := newTestBroker(t, clock.Real{}, map[string]string{
		"maxHashSlotNum": "101", "maxIndexNum": "21",
		"scrubBytesPerSecond": "0", // The check of the index after a start would add its reads.
	})
	b.disk = vfs.Faulty(vfs.Unsynced{}, func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpReadAt && strings.Contains(path, "/index/") {
			disk.reads.Add(1)
		}
		return nil
	})
	b.prepare = func(b *Broker) { b.locator.Clock = disk }
	b.start()
	var want []string
	for i := range messages {
		key, id := fmt.Sprint("k", i%333), fmt.Sprint("ID", i)
		b.client.send(fmt.Sprint("T", i%topics), 0, "x", message.PropKeys, key, message.PropUniqueKey, id)
		if key == "k2" {
			want = slices.Insert(want, 0, id)
		}
	}
	b.restart()
	b.until("the broker is master", func() bool { return b.journal.Accepting() != nil })

	var found []string
	for q := (adminext.FindRequest{Key: "k2", WithinMs: 10}); ; {
		before := disk.reads.Load()
		result := b.client.search(q)
		if reads := disk.reads.Load() - before; q.Resume == 0 && (reads > 250 || len(result.Matches) != 1) {
			t.Fatalf("%d reads have found %+v", reads, result)
		}
		for _, m := range result.Matches {
			found = append(found, m.ID)
		}
		if len(result.Gaps) == 0 {
			break
		}
		rest := result.Gaps[0]
		if rest.ReachedMs == 0 || q.Resume != 0 && rest.Resume >= q.Resume {
			t.Fatalf("a search from %d has the gaps %+v", q.Resume, result.Gaps)
		}
		q.Resume = rest.Resume
	}
	check.Equal(t, "the matches of all rounds", fmt.Sprint(found), fmt.Sprint(want))

	gone := disk.reads.Load() + 10
	rights := locate.Rights{Topic: func(string, bool) bool { return true }}
	awaited := func() bool { return disk.reads.Load() < gone }
	check.Must(b.locator.Find(&adminext.FindRequest{Key: "k2"}, rights, awaited))
	check.Equal(t, "the reads end when the caller has gone", disk.reads.Load() <= gone+1, true)
}
