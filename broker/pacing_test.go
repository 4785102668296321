package broker

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting/code"
)

func TestPacingOfPullsCanBeTurnedOff(t *testing.T) {
	b := startBroker(t, map[string]string{"coldReadPacingEnable": "false"})
	b.client.send("T", 0, strings.Repeat("x", 900<<10))
	pull := func() int64 {
		b.stop()
		b.start() // The message is no longer hot, and readers begin slowly.
		b.client.send("New", 0, "x")
		if _, got := b.client.pull("G", "T", 0, 0); len(got) != 1 {
			t.Fatalf("pulled %d messages, want 1", len(got))
		}
		return b.server.Handlers.Pull.Paced()
	}
	if paced := pull(); paced != 0 {
		t.Fatalf("%d pulls were paced with pacing off", paced)
	}
	b.keys["coldReadPacingEnable"] = "true"
	b.until("a pull is paced", func() bool { return pull() > 0 })
}

func TestReadAheadYieldsToProducersButTheHotRangeDoesNot(t *testing.T) {
	b := startBroker(t, map[string]string{"mappedFileSizeCommitLog": "67108864"})
	for range 40 {
		b.client.send("T", 0, strings.Repeat("x", 200<<10))
	}
	paced := func() bool {
		time.Sleep(1100 * time.Millisecond) // Readers begin slowly after a second without any.
		b.client.send("New", 0, "x")
		before := b.server.Handlers.Pull.Paced()
		for range 10 {
			b.client.ok(code.PullMessage, pullRequest("G", "T", 0, 0), nil)
		}
		return b.server.Handlers.Pull.Paced() > before
	}
	b.want("hot pulls are paced", paced(), false)
	b.stop()
	b.disk = vfs.OS{}
	b.start()
	b.until("the backlog is read ahead", func() bool {
		for range 40 {
			b.client.ok(code.PullMessage, pullRequest("G", "T", 0, 0), nil)
		}
		return b.store.Log.ReadAheadBytes() > 0 || runtime.GOOS != "linux"
	})
	b.until("its pulls are paced", paced)
}
