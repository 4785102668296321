package clustersim

import (
	"context"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// drainTime is how long the disks may stay full after an outage of the bucket.
const drainTime = 10 * time.Second

// bucket is the cold storage of the group. Its maps are guarded by sim.mu, and have the first log
// offsets of segments as keys.
type bucket struct {
	*objstoretest.Mem
	// lost holds the segments whose objects were removed. It is true if every replica still had the
	// segment then, so that its messages must survive.
	lost map[int64]bool
	// outageEnds is the end of the latest outage.
	outageEnds time.Time
	// drained is drainTime after that, or after the start of a broker that was down in that time.
	drained time.Time
}

func (s *sim) bucketFault() {
	if s.rng.IntN(3) > 0 {
		s.loseObjects()
	} else {
		s.bucketOutage()
	}
}

// bucketOutage makes the bucket refuse requests, or leave them without an answer.
func (s *sim) bucketOutage() {
	if time.Now().Before(s.bucket.outageEnds) {
		return
	}
	s.failBucket(pick(s.rng, objstoretest.All, objstoretest.Put, objstoretest.Get), s.duration(), s.rng.IntN(2) == 1)
}

func (s *sim) failBucket(ops objstoretest.Op, d time.Duration, hangs bool) {
	s.locked(func() { s.bucket.outageEnds, s.bucket.drained = time.Now().Add(d), time.Now().Add(d+drainTime) })
	if !hangs {
		s.event("the bucket refuses the operations %05b", ops)
		s.bucket.Fail(ops, errors.New("the bucket refuses"))
	} else {
		s.event("the bucket hangs in the operations %05b", ops)
		s.bucket.Hang(ops)
	}
	s.after(d, func() {
		s.event("the bucket works again")
		s.bucket.Heal()
	})
}

// loseObjects removes up to three consecutive objects, mostly of segments that retention deletes
// soon. It spares the oldest, because a master takes a bucket without the oldest and the newest for
// the wrong one, and waits for an operator.
func (s *sim) loseObjects() {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := s.bucket.Keys()
	if len(keys) < 2 || !time.Now().After(s.bucket.outageEnds) {
		return
	}
	local := s.highestStartLocked()
	soon := slices.IndexFunc(keys, func(key string) bool { return segmentOf(key) > local }) + s.rng.IntN(10)
	first := min(max(1, pick(s.rng, soon, soon, s.rng.IntN(len(keys)))), len(keys)-1)
	s.loseObjectsLocked(keys[first:min(first+1+s.rng.IntN(3), len(keys))])
}

// highestStartLocked returns the offset from which every replica has the log.
func (s *sim) highestStartLocked() (start int64) {
	for _, b := range s.brokers {
		start = max(start, b.disk.start())
	}
	return start
}

func (s *sim) loseObjectsLocked(keys []string) {
	local := s.highestStartLocked()
	for _, key := range keys {
		base := segmentOf(key)
		everywhere := base > local && !slices.ContainsFunc(s.brokers, func(b *server) bool {
			return !slices.Contains(b.disk.segments(), base+segmentSize)
		})
		s.eventLocked("lose the object of the segment at %d, which all replicas hold: %t", base, everywhere)
		must(s.bucket.Delete(context.Background(), key))
		if survives, again := s.bucket.lost[base]; survives || !again {
			s.bucket.lost[base] = everywhere
		}
	}
}

// segmentOf returns the offset with which the name of an object or a segment begins, or -1.
func segmentOf(name string) int64 {
	digits, _, _ := strings.Cut(path.Base(name), "-")
	base, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return -1
	}
	return base
}

// removing is called before a replica removes a file.
func (s *sim) removing(b *server, file string) {
	base := segmentOf(file)
	if path.Base(path.Dir(file)) != "commitlog" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// A deletion counts as retention only if the disk has filled, or a slip has aged the segment.
	isDue := b.disk.percentUsed() >= filledPercent || base < s.agedBelow
	if _, again := s.deleted[base]; !again && isDue {
		s.deleted[base] = time.Now()
	}
	if s.bucket.lost[base] {
		stored := slices.ContainsFunc(s.bucket.Keys(), func(key string) bool { return segmentOf(key) == base })
		fetchedAgain := b.copying && s.view.lastMaster.disk.start() <= base
		s.expectLocked(objectIsChecked, stored || fetchedAgain,
			"%s deletes the segment at %d, whose object is missing", b, base)
	}
}

// destroyedLocked reports whether a fault may have removed the last copy of a record.
func (s *sim) destroyedLocked(position int64) bool {
	survives, lost := s.bucket.lost[position-position%segmentSize]
	return lost && !survives
}
