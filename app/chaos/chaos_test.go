package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTimelineExcusesOnlyWhatTheFaultsAllow(t *testing.T) {
	type request = workload.Request
	span := func(from, to int64) workload.Span {
		return workload.Span{Begin: time.Unix(from, 0), End: time.Unix(to, 0)}
	}
	at := func(addr string, second int64) request { return request{Span: span(second, second), Addr: addr} }
	// a is the master up to second 10, and b from 20 to 30. The clocks jump at 5.
	var line timeline
	for i, addr := range []string{"a", "b"} {
		for second := range int64(11) {
			line.sawSend(workload.Send{Request: at(addr, 20*int64(i)+second), StoreHost: addr})
		}
	}
	line.addJump(span(5, 5))
	line.addLead(span(5, 8))
	line.end(time.Unix(30, 0))
	early := func(kind workload.Kind, from, to int64) workload.Breach {
		m := &workload.Message{Flow: &workload.Flow{Kind: kind}}
		return workload.Breach{Promise: workload.NotEarly, Span: span(from, to), Message: m}
	}
	undone := func(setting string, write, read request) workload.Breach {
		return workload.Breach{
			Promise: workload.SettingHolds, Setting: setting, Grants: []request{write}, Witness: read,
		}
	}
	after := func(p workload.Promise, grant request, err error) workload.Breach {
		grant.Err = err
		m := &workload.Message{Flow: new(workload.Flow)}
		return workload.Breach{Promise: p, Grants: []request{grant}, Message: m}
	}
	for want, breaches := range map[workload.Exemption][]workload.Breach{
		workload.ClockStep: {
			early(workload.DelayLevel, 4, 6), early(workload.TimerAt, 6, 7), early(workload.Timer, 4, 21),
		},
		workload.StaleRead: {undone("topic", at("b", 21), at("a", 22))},
		workload.KeptAside: {undone("offset", at("a", 15), at("b", 22)), after(workload.AckHolds, at("a", 15), nil)},
		"": {
			early(workload.DelayLevel, 6, 7), early(workload.Timer, 4, 6), early(workload.Timer, 6, 21),
			early(workload.Transaction, 4, 21), {Promise: workload.Delivered, Span: span(4, 21)},
			undone("offset", at("a", 11), at("b", 22)), undone("topic", at("a", 15), at("b", 22)),
			undone("lock", at("b", 21), at("a", 22)), undone("topic", at("b", 21), at("a", 31)),
			after(workload.AckHolds, at("b", 35), nil), after(workload.NotLate, at("b", 25), syscall.EIO),
			after(workload.NotLate, at("a", 21), nil), after(workload.NotLate, at("a", 15), syscall.EIO),
		},
	} {
		for i, b := range breaches {
			if got := line.excuse(b); got != want {
				t.Errorf("case %d of %q: got %q", i, want, got)
			}
		}
	}
}

func TestAnElectionEndsATermThatItsMasterResumes(t *testing.T) {
	var line timeline
	for second := range int64(6) {
		now := workload.Span{Begin: time.Unix(second, 0), End: time.Unix(second, 0)}
		line.sawSend(workload.Send{Request: workload.Request{Span: now}, StoreHost: "a"})
		if second == 2 {
			line.endTerm()
		}
	}
	if master := line.masterDuringLocked(workload.Span{Begin: time.Unix(1, 0), End: time.Unix(4, 0)}); master != "" {
		t.Errorf("%s counts as the master throughout", master)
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
