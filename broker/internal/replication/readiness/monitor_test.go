package readiness

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// answer is the behaviour of another replica. The zero answer is silence.
type answer struct {
	report *Report
	err    error
}

var (
	linked = answer{report: &Report{Epoch: 1, HasMaster: true}}
	lost   = answer{report: &Report{Epoch: 1}}
)

// surroundings is what replica 2 sees of a group whose master is replica 1.
type surroundings struct {
	hears, controllers bool
	master, third      answer
}

// follower is the ha.Mode of replica 2. It is healthy until its surroundings change.
type follower struct {
	ha.Mode
	role      ha.Role
	changes   time.Time
	later     surroundings
	aborted   []string
	writeTime atomic.Int64 // Of a test of the disk.

	exposed, dismissed   atomic.Bool
	applied, leasesEnded atomic.Int64
}

func (f *follower) checkProtection() error {
	if f.exposed.Load() {
		return errors.New("weak protection")
	}
	return nil
}

func (f *follower) now() surroundings {
	if time.Now().Before(f.changes) {
		return surroundings{true, true, linked, linked}
	}
	return f.later
}

func (f *follower) Replicated() bool        { return true }
func (f *follower) ReplicaID() int64        { return 2 }
func (f *follower) BrokerID() (int64, bool) { return 2, true }
func (f *follower) Role() *ha.Role          { return &f.role }
func (f *follower) Assigned() replica.Role  { return f.role.Role }
func (f *follower) HearsMaster() bool       { return f.now().hears }

func (f *follower) peers(context.Context) ([]string, error) {
	if !f.now().controllers {
		return nil, errors.New("no leader")
	}
	return []string{"master", "third"}, nil
}

func (f *follower) ask(ctx context.Context, addr string) (Report, error) {
	a := map[string]answer{"master": f.now().master, "third": f.now().third}[addr]
	switch {
	case a.report != nil:
		return *a.report, nil
	case a.err != nil:
		return Report{}, a.err
	}
	<-ctx.Done()
	return Report{}, ctx.Err()
}

// watch runs a monitor whose replica takes its role at a time, and whose surroundings change after
// ten seconds. It returns at that change.
func watch(t *testing.T, keys map[string]string, roleAfter time.Duration, later surroundings) (*Monitor, *follower) {
	all := map[string]string{"enableControllerMode": "true", "controllerAddr": "127.0.0.1:1"}
	maps.Copy(all, keys)
	cfg, _, err := conf.Load[conf.Broker]("", all, nil)
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{changes: time.Now().Add(10 * time.Second), later: later}
	f.role.Since = time.Now().Add(roleAfter)
	f.role.Role = replica.Role{Epoch: 1, Master: 1, MasterAddr: "master", SyncStateSet: []int64{1, 2, 3}, SetEpoch: 3}
	m := New(Deps{
		Config: func() *conf.Broker { return cfg }, HA: f, Log: zap.NewNop(), Active: func() bool { return false },
		Peers: f.peers, Ask: f.ask, Abort: func(addr string) { f.aborted = append(f.aborted, addr) },
		WriteDisk: func() { clock.Pause(t.Context(), time.Duration(f.writeTime.Load())) },
		Exposed:   f.checkProtection, Dismiss: func(time.Time) int { f.dismissed.Store(true); return 0 },
		Applied: f.applied.Load, MasterGone: func() bool { return false }, LeaseEnded: func() { f.leasesEnded.Add(1) },
	})
	go func() { _ = m.Run(t.Context()) }()
	time.Sleep(time.Until(f.changes))
	return m, f
}

func TestFollowerJudgesItsSurroundings(t *testing.T) {
	cutOff := answer{report: &Report{Epoch: 1, HasMaster: true, Unready: true}}
	newer := answer{report: &Report{Epoch: 2, HasMaster: true}}
	shrunk := answer{report: &Report{Epoch: 1, HasMaster: true, SyncStateSet: []int64{1, 3}, SetEpoch: 4}}
	refuses, kept := answer{err: syscall.ECONNREFUSED}, answer{err: code.New(code.ServiceNotAvailable, "down")}
	for name, c := range map[string]struct {
		surroundings
		want    error
		detour  string
		aborted []string
	}{
		"only the controllers are gone": {surroundings: surroundings{true, false, linked, linked}},
		"the link to the master is cut": {
			surroundings{false, true, answer{}, linked}, errElsewhere, "third", []string{"master"},
		},
		"only replication fails":    {surroundings: surroundings{false, true, linked, linked}, want: errElsewhere},
		"its master is deposed":     {surroundings{true, false, cutOff, newer}, errElsewhere, "third", nil},
		"its master is cut off":     {surroundings: surroundings{true, false, cutOff, answer{}}, want: errCutOff},
		"it has left the set":       {surroundings: surroundings{true, false, shrunk, linked}, want: errBehind},
		"it reaches no replica":     {surroundings: surroundings{false, true, answer{}, answer{}}, want: errNoLink},
		"the master may be working": {surroundings: surroundings{false, false, answer{}, lost}, want: errCutOff},
		"the others are down":       {surroundings: surroundings{false, false, refuses, kept}},
		"a peer is in an old epoch": {
			surroundings: surroundings{false, false, refuses, answer{report: &Report{HasMaster: true}}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, f := watch(t, nil, 0, c.surroundings)
				time.Sleep(10 * time.Second)
				synctest.Wait()
				if err := m.Ready(); !errors.Is(err, c.want) || m.Report().Unready != (c.want != nil) {
					t.Errorf("got %v and the report %+v, want %v", err, m.Report(), c.want)
				}
				lacksMaster := c.want != nil && !errors.Is(c.want, errBehind)
				if want := lacksMaster && c.detour == ""; m.IsCutOff() != want {
					t.Errorf("cut off: got %t, want %t", m.IsCutOff(), want)
				}
				if via := m.Detour(); via != c.detour || !slices.Equal(f.aborted, c.aborted) {
					t.Errorf("detour %q and aborted %q, want %q and %q", via, f.aborted, c.detour, c.aborted)
				}
			})
		})
	}
}

func TestNoDetourWhileConnectingToANewMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := watch(t, nil, 10*time.Second, surroundings{false, true, answer{}, linked})
		if time.Sleep(connectTime - time.Millisecond); m.Detour() != "" {
			t.Error("the detour was taken too early")
		}
		if time.Sleep(time.Second); m.Detour() != "third" {
			t.Error("the detour was not taken")
		}
	})
}

func TestLongHeartbeatTimeoutLengthensTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := map[string]string{"controllerHeartBeatTimeoutMills": "10000"}
		m, _ := watch(t, keys, 0, surroundings{false, true, answer{}, lost})
		if time.Sleep(11 * time.Second); m.Ready() != nil || m.Trouble() == nil {
			t.Errorf("during the failover: ready %v, trouble %v", m.Ready(), m.Trouble())
		}
		if time.Sleep(2 * time.Second); m.Ready() == nil {
			t.Error("the replica stays ready")
		}
	})
}

func TestSlaveThatCannotReplicateIsUnready(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := map[string]string{"enableControllerMode": "false", "brokerRole": "SLAVE", "brokerId": "2"}
		m, _ := watch(t, keys, 0, surroundings{})
		if time.Sleep(10 * time.Second); !errors.Is(m.Ready(), errBehind) {
			t.Errorf("got %v", m.Ready())
		}
	})
}

func TestOnlyANewerEpochOutdoesAMaster(t *testing.T) {
	master := &ha.Role{Role: replica.Role{Epoch: 1}, IsMaster: true}
	if linked.report.hasBetterMaster(master) {
		t.Error("a master is outdone by its own follower")
	}
	if !(Report{Epoch: 2, HasMaster: true}).hasBetterMaster(master) {
		t.Error("a master is not outdone by its successor")
	}
}

func TestFollowerWhoseDiskHangsSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := watch(t, nil, 0, surroundings{false, true, linked, linked})
		f.writeTime.Store(int64(10 * time.Second))
		time.Sleep(5 * time.Second)
		check.Equal(t, "readiness", m.Ready(), errDiskHangs)
		check.Equal(t, "trouble", m.Trouble(), errDiskHangs)
		f.writeTime.Store(0)
		time.Sleep(10 * time.Second)
		check.Equal(t, "readiness once the disk works", m.Ready(), errElsewhere)
	})
}

func TestReplicaWithWeakProtectionMovesItsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := map[string]string{"groupAddress": "127.0.0.1:2"}
		_, f := watch(t, keys, 0, surroundings{true, true, linked, linked})
		check.Equal(t, "dismissed while it serves", f.dismissed.Load(), false)
		f.exposed.Store(true)
		time.Sleep(10 * time.Second)
		check.Equal(t, "dismissed while it refuses", f.dismissed.Load(), true)
	})
}
