package clustersim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
)

const (
	retentionInterval = 100 * time.Millisecond
	// fullPercent is the default of diskSpaceWarningLevelRatio.
	fullPercent = 90
	// cleanPercent is the default of diskSpaceCleanForciblyRatio. A replica may keep its disk this full.
	cleanPercent = 85
	// survivingShare says that one of so many long timers is outside the topic that a run deletes.
	survivingShare = 8
)

// retention describes a run on disks that are so small that segments must be deleted all the time.
type retention struct {
	disks        []int64 // It holds the size of each replica's disk.
	maxUsedRatio int     // It is diskMaxUsedSpaceRatio.
	cold         bool
	// spares leaves cleanFileForciblyEnable at its default, so a lack of space deletes nothing that is owed. The
	// load fills a disk within a few commits of its consumers. So it may be refused, until they have caught up.
	spares bool

	// timerPercent is the part of the largest disk that the producer of long timers asks for. It gets
	// less if the broker refuses.
	timerPercent int64
	dueWithin    time.Duration // The long timers fall due within this time of each other.
	deleteTopic  bool          // Most of them belong to a topic that is deleted before they are due.

	flips        int  // This many pending records are damaged once the disks have filled.
	bucketFaults int  // This many faults of the bucket follow.
	otherFaults  bool // Faults of processes, links and hosts follow too.

	keptLag time.Duration // If it is not 0, there is a kept topic, whose reader stays this far behind.
	slips   int           // An operator makes this many slips, and takes them back.
	crowded bool          // Another kept topic has lost its reader, and fills the share.
}

// drawRetention puts a topology on small disks.
func drawRetention(rng *rand.Rand, t topology) topology {
	t.replicas, t.controllers = min(t.replicas, 3), min(t.controllers, 1)
	t.copies, t.maxDelay = min(t.copies, 2), min(t.maxDelay, 2*time.Millisecond)
	if rng.IntN(3) == 0 {
		t = topology{replicas: 1, syncFlush: t.syncFlush, maxDelay: t.maxDelay}
	}
	size := (80 + rng.Int64N(40)) * segmentSize
	r := &retention{
		disks: slices.Repeat([]int64{size}, t.replicas), maxUsedRatio: pick(rng, 75, 75, 88), cold: rng.IntN(3) == 0,
		timerPercent: pick[int64](rng, 0, 10, 20, 100), dueWithin: pick(rng, 200*time.Millisecond, 6*time.Second),
		deleteTopic: rng.IntN(4) == 0, flips: pick(rng, 0, 0, 1, 4), otherFaults: rng.IntN(2) == 0,
	}
	if t.replicas > 1 && rng.IntN(2) == 0 {
		small := rng.IntN(t.replicas)
		for i := range r.disks {
			if i != small {
				r.disks[i] += size * (20 + rng.Int64N(50)) / 100
			}
		}
	}
	if r.cold {
		r.bucketFaults = rng.IntN(4)
	}
	r.keptLag = pick(rng, 0, cruiseTime*3/4, workload.UntilStop, workload.UntilStop)
	if r.keptLag > 0 {
		r.slips = rng.IntN(3)
		r.crowded = size/segmentSize%3 == 0
	}
	r.spares = size/segmentSize%4 < 2
	t.retention = r
	return t
}

func (r *retention) addKeys(keys map[string]string) {
	keys["cleanFileForciblyEnable"], keys["diskMaxUsedSpaceRatio"] = "true", fmt.Sprint(r.maxUsedRatio)
	if r.spares {
		delete(keys, "cleanFileForciblyEnable")
	}
	keys["cleanResourceInterval"] = fmt.Sprint(retentionInterval.Milliseconds())
	if r.cold {
		keys["coldStorePath"], keys["coldStoreCacheSize"] = "/bucket", fmt.Sprint(1<<20)
	}
}

// injectRetentionFaults waits for the disks to fill, and then spreads the faults over the time for
// which the long timers are pending. It returns when they are due and the faults have ended.
func (s *sim) injectRetentionFaults(rng *rand.Rand) {
	r := s.retention
	s.awaitFilled()
	s.startSlips()
	for range r.flips {
		s.flipFault()
	}
	drawn := slices.Repeat([]func(){s.bucketFault}, r.bucketFaults)
	drawn = append(drawn, slices.Repeat([]func(){s.flipFault}, r.flips)...)
	if r.otherFaults {
		for range 1 + rng.IntN(3) {
			drawn = append(drawn, pick(rng, s.faults()...))
		}
	}
	rng.Shuffle(len(drawn), func(i, j int) { drawn[i], drawn[j] = drawn[j], drawn[i] })
	for _, fault := range drawn {
		s.pass(between(rng, 0, cruiseTime/time.Duration(len(drawn))))
		fault()
	}
	s.finishRepairs()
	s.awaitDue()
}

func (s *sim) awaitFilled() {
	<-s.load.pinned
	s.await(time.Until(s.load.due), s.load.filled.Load)
	s.event("the disks have filled; the long timers are due at %s", stamp(s.load.due))
}

func (s *sim) awaitDue() { s.pass(time.Until(s.load.due.Add(s.retention.dueWithin + time.Second))) }
