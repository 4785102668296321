package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/vfs"
)

func TestAuditFindsEachViolation(t *testing.T) {
	sent := time.Unix(100, 0)
	soon, due := sent.Add(time.Second/2), sent.Add(time.Second)
	early := []delivery{{0, 0, soon}, {1, 1, due}, {2, 0, due}}
	for name, c := range map[string]struct {
		deliveries []delivery
		jumps      []period
		want       verdict
	}{
		"keys interleave": {[]delivery{{1, 1, due}, {0, 0, due}, {2, 0, due}}, nil, verdict{}},
		"repeated":        {[]delivery{{0, 0, due}, {1, 1, due}, {2, 0, due}, {0, 0, due}}, nil, verdict{repeated: 1}},
		"first skipped":   {[]delivery{{1, 1, due}, {2, 0, due}}, nil, verdict{lost: 1}},
		"reordered":       {[]delivery{{2, 0, due}, {1, 1, due}, {0, 0, due}}, nil, verdict{outOfOrder: 1}},
		"moved":           {[]delivery{{0, 0, due}, {1, 1, due}, {2, 1, due}}, nil, verdict{keysMoved: 1}},
		"early":           {early, []period{{due, due}}, verdict{early: 1}},
		"clock jumped":    {early, []period{{sent, soon}}, verdict{}},
	} {
		l := ledger{keys: 2, delay: time.Second, sentAt: []time.Time{sent, sent, sent}, acked: 3}
		l.deliveries, c.want.acked = c.deliveries, 3
		var got verdict
		if l.audit(&got, c.jumps); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestClockStepLeavesMonotonicTime(t *testing.T) {
	for _, offset := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		var c steppedClock
		before := c.Now()
		c.offset.Store(int64(offset))
		after := c.Now()
		monotonic, wall := after.Sub(before), after.Round(0).Sub(before)
		if monotonic.Round(time.Hour) != 0 || wall.Round(time.Hour) != offset {
			t.Errorf("a step of %v moved monotonic time by %v and wall time by %v", offset, monotonic, wall)
		}
	}
}

func TestFailedWritebackLosesAWriteAndIsReportedOnce(t *testing.T) {
	d := faultyDisk{control: filepath.Join(t.TempDir(), "disk")}
	path := filepath.Join(t.TempDir(), "queue")
	err := errors.Join(d.failWriteback(vfs.OpWriteAt, path, 1, 2), os.WriteFile(path, []byte("abcd"), 0o600))
	check.NoError(t, err)
	for i, want := range []error{syscall.EIO, nil} {
		if err := d.failWriteback(vfs.OpSyncData, path, 0, 0); !errors.Is(err, want) {
			t.Errorf("sync %d: got %v, want %v", i, err, want)
		}
	}
	if data, err := os.ReadFile(path); string(data) != "a\x00\x00d" {
		t.Errorf("the file holds %q, %v", data, err)
	}
}

func TestOneRoundPerFaultRunsEveryFault(t *testing.T) {
	total := 0
	for _, part := range (plan{faults: faults, rounds: len(faults)}).split() {
		if total += part.rounds; part.rounds != len(part.faults) {
			t.Errorf("%d rounds for %d faults", part.rounds, len(part.faults))
		}
	}
	if total != len(faults) {
		t.Errorf("%d rounds in all, want %d", total, len(faults))
	}
}
