package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
)

var diskMajority = election.Rule{MinInSync: 2, DiskMajority: true}

// under returns a master of {1, 2, 3} under a rule. All have synced the log up to 100.
func under(rule election.Rule) *Leader {
	l := three()
	l.commit(&Role{SyncStateSet: []int64{1, 2, 3}, SetEpoch: 5, Rule: rule})
	l.want(rule)
	l.Synced(100, 0)
	return l
}

// has lets a follower report its log.
func (l *Leader) has(t *testing.T, id, written, synced int64, now time.Time) {
	t.Helper()
	check.Equal(t, "the write is possible", l.Written(id, uint64(10*id), written, 1<<40, time.Millisecond), true)
	l.mustAck(t, id, uint64(10*id), synced, 1<<40, now)
}

func TestRecordNeedsAllLogsAndAMajorityOfDisks(t *testing.T) {
	twoCopies := election.Rule{MinInSync: 2, Copies: 2, DiskMajority: true}
	twoZones := election.Rule{MinInSync: 2, MinZones: 2, DiskMajority: true}
	type log struct{ written, synced int64 }
	for name, c := range map[string]struct {
		rule          election.Rule
		own           int64
		second, third log
		want          int64
	}{
		"a slow follower":            {diskMajority, 200, log{200, 200}, log{200, 100}, 200},
		"a slow master":              {diskMajority, 100, log{200, 200}, log{200, 200}, 200},
		"the master's disk alone":    {diskMajority, 200, log{200, 110}, log{200, 120}, 120},
		"a follower's disk alone":    {diskMajority, 130, log{200, 200}, log{200, 120}, 130},
		"a log lacks it":             {diskMajority, 200, log{200, 200}, log{150, 100}, 150},
		"two copies need two disks":  {twoCopies, 200, log{200, 140}, log{100, 100}, 140},
		"two copies of followers":    {twoCopies, 100, log{200, 200}, log{160, 160}, 160},
		"each zone needs a disk":     {twoZones, 200, log{200, 200}, log{200, 170}, 170},
		"a zone has another disk":    {twoZones, 100, log{200, 200}, log{200, 200}, 200},
		"the old rule, a follower":   {election.Rule{MinInSync: 2}, 200, log{200, 200}, log{200, 110}, 110},
		"the old rule, the master's": {election.Rule{MinInSync: 2}, 120, log{200, 200}, log{200, 200}, 120},
	} {
		l := under(c.rule)
		l.zones.Zones = map[int64]string{1: "a", 2: "a", 3: "b"}
		l.has(t, 2, c.second.written, c.second.synced, t0)
		l.has(t, 3, c.third.written, c.third.synced, t0)
		check.Equal(t, name, l.watermarks().at(c.own), c.want)
	}
}

func TestImpossibleWritesAreRefused(t *testing.T) {
	l := under(diskMajority)
	check.Equal(t, "beyond the log", l.Written(2, 20, 201, 200, 0), false)
	check.Equal(t, "less than before", l.Written(2, 20, 99, 200, 0), false)
	l.Written(2, 19, 200, 200, 0)
	check.Equal(t, "after a word on a former connection", l.held(2, inLogs), 100)
}

func TestMemberLeavesWhenTheDisksOfTheRestHaveEverything(t *testing.T) {
	l := under(diskMajority)
	l.has(t, 2, 200, 100, t0)
	l.has(t, 3, 200, 200, t0)
	l.Synced(150, 0)
	l.Leave(3, 30)
	wants(t, l.Tick(200, at(10)))
	l.has(t, 2, 200, 200, at(15))
	wants(t, l.Tick(200, at(20)))
	check.Equal(t, "the pair needs the master's disk", l.watermarks().at(150), 150)
	l.Synced(200, 0)
	wants(t, l.Tick(200, at(30)), 1, 2)
}

func TestRuleNeedsAllDisksOnlyWhenAllHaveEverything(t *testing.T) {
	l := under(diskMajority)
	l.has(t, 2, 200, 200, t0)
	l.has(t, 3, 200, 100, t0)
	l.Synced(200, 0)
	l.want(election.Rule{MinInSync: 2})
	wants(t, l.Tick(200, at(10)))
	l.has(t, 3, 200, 200, at(15))
	wants(t, l.Tick(200, at(20)), 1, 2, 3)
}

func TestStallOfAllFollowersIsWaitedOut(t *testing.T) {
	l := under(diskMajority)
	for ms := 10; ms <= 2100; ms += 10 {
		wants(t, l.Tick(200, at(ms)))
		check.Equal(t, fmt.Sprint("able after ", ms), l.Able(at(ms)), true)
	}
	l.Synced(200, 0)
	wants(t, l.Tick(200, at(2300)), 1)
}

// syncFor lets each replica sync without a pause, each in its own time, and ticks.
func (l *Leader) syncFor(ms int, took map[int64]time.Duration) {
	for range ms / 10 {
		now := l.ticked.Add(10 * time.Millisecond)
		end := l.held(2, inLogs) + 1
		for _, id := range []int64{2, 3} {
			l.Written(id, uint64(10*id), end, end, took[id])
			l.Ack(id, uint64(10*id), end-1, end, now)
		}
		l.Synced(end-1, took[1])
		l.Tick(end, now)
	}
}

func TestSlowDiskIsNamed(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		rule   election.Rule
		took   map[int64]time.Duration
		named  string
		yields bool
	}{
		"healthy":      {diskMajority, map[int64]time.Duration{1: ms, 2: 15 * ms, 3: 2 * ms}, "map[]", false},
		"all are slow": {diskMajority, map[int64]time.Duration{1: 45 * ms, 2: 30 * ms, 3: 60 * ms}, "map[]", false},
		"a follower":   {diskMajority, map[int64]time.Duration{1: ms, 2: ms, 3: 45 * ms}, "map[3:45ms]", false},
		"the master":   {diskMajority, map[int64]time.Duration{1: 45 * ms, 2: ms, 3: ms}, "map[1:45ms]", true},
		"two":          {diskMajority, map[int64]time.Duration{1: 45 * ms, 3: 50 * ms}, "map[1:45ms 3:50ms]", false},
		"no reports":   {election.Rule{MinInSync: 2}, map[int64]time.Duration{1: 45 * ms}, "map[]", false},
	} {
		l := under(c.rule)
		l.syncFor(2900, c.took)
		check.Equal(t, name+", at first", len(l.slowDisks()), 0)
		l.syncFor(200, c.took)
		check.Equal(t, name, fmt.Sprint(l.slowDisks()), c.named)
		check.Equal(t, name+": the master yields", l.shouldYield(), c.yields)
		l.syncFor(3100, nil)
		check.Equal(t, name+", after the repair", len(l.slowDisks()), 0)
	}
}

func TestOneSlowSyncOfAnIdleGroupNamesNoDisk(t *testing.T) {
	l := under(diskMajority)
	l.Written(2, 20, 200, 200, time.Second)
	l.mustAck(t, 2, 20, 200, 200, t0)
	l.mustAck(t, 3, 30, 200, 200, t0)
	l.Synced(200, time.Millisecond)
	l.Tick(200, at(60_000))
	check.Equal(t, "slow disks", len(l.slowDisks()), 0)
}

func TestReplicaReportsForAnElectionOnlyWhatItHasSynced(t *testing.T) {
	m, r := stillMaster(t, noRule, 1), stillReplica(t, wholeSet)
	r.cfg.SyncFlush = func() bool { return true }
	r.copyFrom(m, m.end())
	release := make(chan struct{})
	r.disk.Inject(func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpSyncData {
			<-release
		}
		return nil
	})
	r.assume(Role{Epoch: 6, SetEpoch: 4, Rule: wholeSet})
	check.Equal(t, "sealed before the sync", r.Report().Sealed, 0)
	close(release)
	r.serving.Wait()
	check.Equal(t, "sealed after the sync", r.Report().Sealed, 6)
}
