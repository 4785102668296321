package clustersim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
)

// This file holds the runs in which an operator makes one mistake, and what must hold after it.

const (
	// backlog is a flow whose messages are sent before the mistake, and are consumed at the end of the run.
	backlog     = "backlog"
	backlogSize = 6
	// idleGroup is a consumer group that has committed idleOffset in the backlog, and has no consumer.
	idleGroup  = "billing"
	idleOffset = 2

	usualHours = "72"
	mostHours  = "0;1;2;3;4;5;6;7;8;9;10;11;12;13;14;15;16;17;18;19;20;21;22"
	everyHour  = mostHours + ";23"
	// spreadTime is long enough for a change to reach every replica, and for retention to act on it.
	spreadTime = 4 * time.Second
	// mistakeShare is the number of seeds of a search for each one that has a mistake.
	mistakeShare = 5
)

// These hold after any single mistake.
const (
	keepsMessages guarantee = "one mistake costs no replica a message"
	keepsOffsets  guarantee = "one mistake costs no replica an offset"
	keepsSettings guarantee = "one mistake takes back no setting"
	servesOnlyOwn guarantee = "no client gets a message of another cluster"
	keepsTime     guarantee = "store times are true after a clock is corrected"
)

// mistake is something that an operator does to a cluster that has no other fault.
type mistake struct {
	// script makes the mistake. It may leave repairs, which end it.
	script func(*sim)
	// single is set if a broker without replicas must survive it too.
	single bool
	// misleads is set if a group that cannot outvote one clock may follow a wrong one.
	misleads bool
	// omits names the flows that would keep the mistake from doing harm.
	omits []string
}

// mistakes returns the scripted mistakes. Control has all their preparations, and no mistake.
func mistakes() map[string]mistake {
	const day = 24 * time.Hour
	return map[string]mistake{
		"Control": {script: (*sim).restartAfterChanges, single: true},

		"MasterDaysAhead":       wrongClock{role: asMaster, step: 4 * day, lasts: 15 * time.Second}.mistake(),
		"MasterHoursAhead":      wrongClock{role: asMaster, step: 8 * time.Hour, lasts: 2 * time.Second}.mistake(),
		"MasterSecondsAhead":    wrongClock{role: asMaster, step: 20 * time.Second, lasts: spreadTime}.mistake(),
		"MasterDaysBehind":      wrongClock{role: asMaster, step: -4 * day, lasts: spreadTime}.mistake(),
		"MasterAheadForMinutes": wrongClock{role: asMaster, step: 4 * day, lasts: 2 * time.Minute}.mistake(),
		"FollowerDaysAhead":     wrongClock{role: asFollower, step: 4 * day, lasts: spreadTime}.mistake(),
		"MasterRestartsDaysAhead": wrongClock{
			role: asMaster, step: 4 * day, lasts: 10 * time.Second, restarts: true,
		}.mistake(),
		"FollowerRestartsDaysBehind": wrongClock{
			role: asFollower, step: -4 * day, lasts: spreadTime, restarts: true,
		}.mistake(),

		"FollowerOnRestoredStore": restoredStore(asFollower),
		"MasterOnRestoredStore":   restoredStore(asMaster),
		"FollowerOnRestoredFile":  restoredFile(asFollower),
		"MasterOnRestoredFile":    restoredFile(asMaster),

		"ForeignBroker":          foreignBroker(),
		"FollowerOnForeignStore": foreignStore(asFollower),
		"MasterOnForeignStore":   foreignStore(asMaster),

		"UndoneDeletion":             undoneDeletion(false),
		"UndoneDeletionAfterRestart": undoneDeletion(true),
		"ShortRetention":             shortRetention(asMaster),
	}
}

// drawMistake returns a random mistake, and a name for its kind.
func drawMistake(rng *rand.Rand) (string, mistake) {
	r := pick(rng, asMaster, asFollower)
	kinds := map[string]mistake{
		"master-clock":   drawWrongClock(rng, asMaster).mistake(),
		"follower-clock": drawWrongClock(rng, asFollower).mistake(),
		"store":          restoredStore(r),
		"file":           restoredFile(r),
		"foreign-broker": foreignBroker(),
		"foreign-store":  foreignStore(r),
		"deletion":       undoneDeletion(r == asMaster),
		"retention":      shortRetention(r),
	}
	name := pick(rng, slices.Sorted(maps.Keys(kinds))...)
	return name, kinds[name]
}

// TestMistakes makes each scripted mistake on each topology.
func TestMistakes(t *testing.T) {
	needOverlay(t)
	topologies := map[string]topology{
		"three":  {replicas: 3, controllers: 1},
		"pair":   {replicas: 2, controllers: 1},
		"fixed":  {replicas: 2, fixed: true, copies: 2},
		"fixed3": {replicas: 3, fixed: true, copies: 2},
		"single": {replicas: 1},
	}
	for name, m := range mistakes() {
		for layout, top := range topologies {
			if top.replicas == 1 && !m.single {
				continue
			}
			if layout == "fixed3" && !m.misleads { // Its third replica serves only to outvote a clock.
				continue
			}
			top.kinds = []string{"timer", "timer-at", "delay-level", "pop", "offset", "topic"}
			t.Run(name+"-"+layout, func(t *testing.T) {
				t.Parallel()
				r := m.simulate(t, envInt(t, "SEED", 1), top)
				t.Logf("%v of virtual time, %v of processor time", r.Virtual.Round(time.Second), r.processor)
			})
		}
	}
}

// TestMistakeSeeds makes a random mistake on a random topology for every fifth of SEEDS seeds from SEED on.
func TestMistakeSeeds(t *testing.T) {
	count := envInt(t, "SEEDS", 0)
	if count == 0 {
		t.Skip("set SEEDS, or use tests/sim/clustersim/search")
	}
	needOverlay(t)
	first := envInt(t, "SEED", 1)
	for seed := first; seed < first+count; seed += mistakeShare {
		rng := rand.New(rand.NewPCG(seed, 4))
		name, m := drawMistake(rng)
		top := drawMistakeTopology(rng, m)
		t.Run(fmt.Sprint(seed, "-", name), func(t *testing.T) {
			t.Parallel()
			m.simulate(t, seed, top)
		})
	}
}

func drawMistakeTopology(rng *rand.Rand, m mistake) topology {
	top := topology{replicas: pick(rng, 2, 3, 3), controllers: 1}
	switch n := rng.IntN(6); {
	case n == 0 && m.single:
		top = topology{replicas: 1}
	case n < 3:
		top = topology{replicas: top.replicas, fixed: true, copies: 2}
	}
	top.syncFlush = rng.IntN(3) == 0
	top.maxDelay = pick[time.Duration](rng, 1, 2, 5, 10) * time.Millisecond
	top.kinds = []string{"offset"}
	for _, f := range workload.Flows() {
		if rng.IntN(3) == 0 {
			top.kinds = append(top.kinds, f.Name)
		}
	}
	for _, v := range workload.Settings() {
		if rng.IntN(3) == 0 {
			top.kinds = append(top.kinds, v.Name)
		}
	}
	return top
}

// simulate makes a run with the mistake. The run may need no exemption that stands for a loss.
func (m mistake) simulate(t *testing.T, seed uint64, top topology) *result {
	top.lossless = true
	if m.misleads && !top.outvotesOneClock() {
		top.kinds = timelessKinds
	}
	top.kinds = slices.DeleteFunc(slices.Clone(top.kinds), func(k string) bool { return slices.Contains(m.omits, k) })
	r := simulate(t, seed, top, func(s *sim) {
		s.fillBacklog()
		m.script(s)
		s.finishRepairs()
		s.await(recoveryTime, s.allServing)
		time.Sleep(spreadTime)
		for _, b := range s.brokers {
			s.checkUnharmed(b)
		}
	})
	if r.Void {
		t.Error("the oracle has excused what the run is to check")
	}
	for _, e := range []workload.Exemption{workload.CopiesLost, workload.Reported, workload.Missed, workload.Expired} {
		if r.Exempted[e] > 0 {
			t.Errorf("%d breaches need the exemption %q", r.Exempted[e], e)
		}
	}
	return r
}

func backlogFlow() workload.Flow {
	consumers := []workload.Consumer{workload.Lagging}
	return workload.Flow{Name: backlog, Consumers: consumers, Size: segmentSize * 2 / 5, Manual: true}
}

func queueAt(b *server, topic string) adminclient.Queue {
	return adminclient.Broker{Name: groupName, Addr: b.addr}.Queue(topic, 0)
}

// fillBacklog fills several segments with messages that nobody has consumed, and commits an offset in them.
func (s *sim) fillBacklog() {
	for range backlogSize {
		_, answer := s.work.SendTo(s.operator.admin.Client, s.master().addr, backlog)
		s.require(answer.Succeeded(), "the backlog is sent: %v", answer.Err)
	}
	_, err := s.operator.mqadmin("updateSubGroup -g %s -c %s", idleGroup, clusterName)
	s.require(err == nil, "%s is created: %v", idleGroup, err)
	err = s.operator.admin.CommitOffset(context.Background(), queueAt(s.master(), backlog), idleGroup, idleOffset)
	s.require(err == nil, "%s commits an offset: %v", idleGroup, err)
}

// command changes a setting of the group through one replica, which also writes it into its own file.
func (s *sim) command(b *server, key, value string) {
	var err error
	s.await(recoveryTime, func() bool {
		_, err = s.operator.admin.UpdateBrokerConfig(context.Background(), b.addr, key, value)
		return err == nil
	})
	s.event("set %s to %s through %s: %v", key, value, b, err)
	s.require(err == nil, "%s is set: %v", key, err)
}

// changeHours makes a harmless change that no mistake may take back. Every mistake calls it before it goes wrong.
func (s *sim) changeHours() {
	s.command(s.master(), "deleteWhen", mostHours)
	time.Sleep(time.Second)
}

// checkUnharmed requires a replica to have all its segments, the backlog, its offset and the settings.
// The workload checks its own messages, offsets and settings at the end of the run.
func (s *sim) checkUnharmed(b *server) {
	ctx, admin := context.Background(), s.operator.admin
	unread, pullErr := s.pullFrom(b, backlog, 0)
	offset, offsetErr := workload.CommittedOffset(ctx, admin, b.addr, idleGroup, backlog, 0)
	keys, keysErr := admin.BrokerConfig(ctx, b.addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expectLocked(keepsMessages, b.disk.start() == 0, "%s has deleted its log below offset %d", b, b.disk.start())
	s.expectLocked(keepsMessages, len(unread) > 0 && unread[0].QueueOffset() == 0,
		"%s does not serve the first message of the backlog: %v", b, pullErr)
	s.expectLocked(keepsOffsets, offsetErr == nil && offset == idleOffset,
		"%s has the offset %d in place of %d: %v", b, offset, idleOffset, offsetErr)
	s.expectLocked(keepsSettings, keys["fileReservedTime"] == usualHours && keys["deleteWhen"] == mostHours,
		"%s has fileReservedTime %q and deleteWhen %q: %v", b, keys["fileReservedTime"], keys["deleteWhen"], keysErr)
}

// pullFrom returns the messages that a replica serves from an offset of a topic's first queue on.
func (s *sim) pullFrom(b *server, topic string, offset int64) ([]*adminclient.Message, error) {
	options := adminclient.PullOptions{Offset: offset, Limit: 32}
	result, err := s.operator.admin.Pull(context.Background(), queueAt(b, topic), options)
	if err != nil {
		return nil, err
	}
	return result.Messages, nil
}

// role says which replica a mistake concerns.
type role bool

const (
	asMaster   role = true
	asFollower role = false
)

func (s *sim) replicaIn(r role) *server {
	if r == asMaster {
		return s.master()
	}
	return pick(s.rng, s.followers()...)
}

// restartWith kills a replica, changes what it will find, and starts it again.
func (s *sim) restartWith(b *server, change func()) {
	s.kill(b)
	change()
	s.release(b)
	s.operator.Drop(b.addr)
}
