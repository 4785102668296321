package cold

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"syscall"
	"time"
)

const (
	// partialSuffix ends the key of an object with holes. Only the master that planned such a key
	// uploads it, because another one's log may be intact (C1).
	partialSuffix = "-partial"
	// maxHoles bounds the size of an operation.
	maxHoles = 1 << 14
	// ioErrorWait is the shortest wait before records are given up for an error of the disk, which
	// unlike a wrong checksum may pass.
	ioErrorWait = 10 * time.Minute
	// fullDiskWait is the longest wait once the segment keeps a nearly full disk from being freed.
	// It leaves time for two attempts at a repair.
	fullDiskWait = 10 * time.Second
	// unreadableWait is how long an object must have been Unreadable before it can be given up. A
	// bucket may throttle the requests for one key.
	unreadableWait = 5 * time.Minute
)

// ErrUnreadable is wrapped by Log.Scan if the record at the offset is damaged.
var ErrUnreadable = errors.New("a record of the local log cannot be read")

// Hole is a range of log offsets whose records were damaged before their upload. The object has
// zeros there.
type Hole struct{ Base, End int64 }

// HoleFrom returns the first hole that ends above a log offset. Without one, it returns an empty
// hole at the segment's end.
func (s *Segment) HoleFrom(offset int64) Hole {
	i := sort.Search(len(s.Holes), func(i int) bool { return s.Holes[i].End > offset })
	if i == len(s.Holes) {
		return Hole{s.End, s.End}
	}
	return s.Holes[i]
}

// damage tracks the wait for the repair of one segment.
type damage struct {
	base  int64
	since time.Time
	seen  bool
	// key is the partial key that this archiver has planned.
	key string
}

// givesUp reports whether the wait for the repair of the segment at base is over. The first failure
// never ends it.
func (a *Archiver) givesUp(d *damage, base int64, err error, p Policy) bool {
	if !d.seen || d.base != base {
		*d = damage{base: base, since: p.Now, seen: true}
		return false
	}
	if errors.As(err, new(syscall.Errno)) {
		p.RepairWait = max(p.RepairWait, ioErrorWait)
	}
	if a.Log.FillsDisk(base) {
		p.RepairWait = min(p.RepairWait, fullDiskWait)
	}
	return p.Now.Sub(d.since) >= p.RepairWait
}

// planPartial reserves the key under which a segment is uploaded without its damaged records.
func (a *Archiver) planPartial(d *damage) error {
	d.key = a.newKey(d.base) + partialSuffix
	return a.Commit(Op{OpPlan, Segment{Key: d.key, Base: a.Log.Catalog().End}})
}

func (d *damage) isPlanned(c *Catalog) bool { return d.key != "" && d.key == c.Planned.Key }

// mayUpload reports whether this archiver may write a planned key.
func (a *Archiver) mayUpload(key string) bool {
	isOthersPartial := strings.HasSuffix(key, partialSuffix) && key != a.damage.key
	return a.Names(key) && !isOthersPartial
}

// addHole adds zeros in place of records.
func (b *Builder) addHole(h Hole) error {
	s := &b.segment
	switch n := len(s.Holes); {
	case n > 0 && s.Holes[n-1].End == h.Base:
		s.Holes[n-1].End = h.End
	case n == maxHoles:
		return fmt.Errorf("the segment is damaged in more than %d places, too many to upload it", maxHoles)
	default:
		s.Holes = append(s.Holes, h)
	}
	s.RecordBytes += h.End - h.Base
	zeros := make([]byte, min(h.End-h.Base, blockSize))
	for left := h.End - h.Base; left > 0; left -= blockSize {
		b.sum(zeros[:min(left, blockSize)])
	}
	return nil
}

// GiveUp removes an object that cannot be read from the catalog, so that readers skip its messages.
// The object itself is left alone. It may be called beside Step.
func (a *Archiver) GiveUp(ctx context.Context, key string) error {
	segments := a.Log.Catalog().Segments
	i := slices.IndexFunc(segments, func(s Segment) bool { return s.Key == key })
	if i < 0 {
		return fmt.Errorf("the group's cold storage does not list the object %.200q", key)
	}
	// The holder is looked for first, because it may mend the object and delete its segment meanwhile.
	holder := a.Log.Holder(segments[i].Base)
	err := a.Reader.Verify(ctx, &segments[i], 0)
	switch {
	case err == nil:
		return fmt.Errorf("the cold object %s is intact, and is not given up as lost: its messages stay readable", key)
	case holder != "" && a.owns(&segments[i]):
		return fmt.Errorf("the cold object %s is not lost: the replica %s still has its segment and uploads it again",
			key, holder)
	case FaultOf(err) == "":
		return fmt.Errorf("the cold object %s may be intact, and is not given up as lost while cold storage "+
			"fails: %w", key, err)
	case FaultOf(a.Reader.Probe(ctx, &segments[i])) != FaultOf(err):
		return fmt.Errorf("the cold object %s may be intact: its read error did not recur: %w", key, err)
	}
	if wait := unreadableWait - time.Since(a.Reader.health.get(key).since); FaultOf(err) == Unreadable && wait > 0 {
		return fmt.Errorf("the cold object %s may be intact; try again if reading it still fails in %v: %w",
			key, wait.Round(time.Second), err)
	}
	return a.Commit(Op{OpGiveUp, Segment{Key: key}})
}
