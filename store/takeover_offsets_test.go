package store

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

// javaStoreWithoutQueues returns a Java store whose log has only the topic Busy, and whose consume queues are
// unreadable. Consumer groups have read the topic Quiet.
func javaStoreWithoutQueues(t *testing.T, expired bool) Config {
	source := testConfig(t.TempDir(), false)
	s := openStore(t, source, vfs.OS{})
	for i := range 5 {
		s.put("Busy", 0, fmt.Sprint(i), 30<<10)
	}
	s.stop()
	cfg := testConfig(t.TempDir(), false)
	check.NoError(t, os.CopyFS(cfg.CommitLogDir, os.DirFS(source.CommitLogDir)))
	if expired {
		check.NoError(t, os.Remove(filepath.Join(cfg.CommitLogDir, fmt.Sprintf("%020d", 0))))
	}
	writeFiles(t, cfg.Root, layout.AbortBackup, "",
		"config/topics.json", `{"topicConfigTable":{"Busy":{"readQueueNums":1},"Quiet":{"readQueueNums":2}}}`,
		"config/consumerOffset.json",
		`{"offsetTable":{"Quiet@billing":{0:1000,1:0},"Quiet@audit":{0:700},"Busy@billing":{0:4}}}`)
	return cfg
}

func TestTakeOverLetsNoConsumerSkipTheNextMessage(t *testing.T) {
	for name, c := range map[string]struct {
		expired bool
		next    int64 // It is the offset of the next message of Quiet.
	}{
		"the queue has expired":        {true, 1000},
		"the log never had that queue": {false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := javaStoreWithoutQueues(t, c.expired)
			openStore(t, cfg, vfs.OS{}).stop()
			s := openStore(t, cfg, vfs.OS{})
			defer s.stop()
			offset := func(group, topic string) int64 {
				offset, ok := s.State.Offset(group, topic, 0)
				check.Equal(t, group+" has an offset", ok, true)
				return offset
			}
			s.put("Quiet", 0, "new", 1)
			check.Equal(t, "the new message", s.Queues.Get("Quiet", 0).Max()-1, c.next)
			check.Equal(t, "the leading group", offset("billing", "Quiet"), c.next)
			check.Equal(t, "the lagging group", offset("audit", "Quiet"), min(c.next, 700))
			check.Equal(t, "a queue without a commit", s.Queues.GetOrCreate("Quiet", 1).Max(), 0)
			check.Equal(t, "a queue with messages", s.Queues.Get("Busy", 0).Max(), 5)
			check.Equal(t, "its consumer", offset("billing", "Busy"), 4)
		})
	}
}

// A follower with other ends than its master would be reported as different, and would skip after a failover.
func TestFollowerContinuesItsExpiredQueuesToo(t *testing.T) {
	cfg := javaStoreWithoutQueues(t, true)
	cfg.Follower = true
	s := openStore(t, cfg, vfs.OS{})
	defer s.stop()
	check.Equal(t, "the end of the expired queue", s.Queues.GetOrCreate("Quiet", 0).Max(), 1000)
}
