package timer

import (
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// summary holds the totals of the pending set. It is stored with the index, as JSON.
type summary struct {
	// Applied is the log offset of the checkpoint.
	Applied int64
	// FirstOffset is the log offset of the first timer ever added. A state that was rebuilt from a
	// partly expired log sees records that settle earlier timers, and ignores them.
	FirstOffset int64
	// LatestDeliveredMs is the greatest due time of any delivered timer.
	LatestDeliveredMs int64
	// RegionSize is the granularity at which the log is pinned, normally the size of a segment.
	RegionSize int64
	Regions    map[int64]region  // by start offset; only those with pending timers
	Topics     map[string]*int64 // the number of pending timers, if there are any
	// Deleted holds the deleted topics that had pending timers, while timers of that name remain.
	Deleted map[string]deletion `json:",omitempty"`
	// Owners holds the pending timers by the key of their limits.Owner. A broker of level 2 drops it.
	Owners map[string]*holding `json:",omitempty"`

	bytes      int64 // Invariant: bytes == the sum of pendingBytes over Regions.
	ownedBytes int64 // Invariant: ownedBytes == the sum of Bytes over Owners.
}

// holding counts the pending timers of one owner, and their weight.
type holding struct{ Pending, Bytes int64 }

func (s *summary) owned(key string) holding { return *cmp.Or(s.Owners[key], &holding{}) }

// addOwned adds a timer to its owner, or with a count of -1 removes it. The owner of a timer whose
// record is lost is unknown, so it stays counted until no timer is pending.
func (s *summary) addOwned(key []byte, count, weight int64) {
	h := s.Owners[string(key)]
	switch {
	case len(s.Regions) == 0:
		clear(s.Owners)
		s.ownedBytes = 0
		return
	case h == nil && count < 0:
		return
	case h == nil:
		h = new(holding)
		s.Owners[string(key)] = h
	}
	s.ownedBytes -= h.Bytes
	h.Pending += count
	h.Bytes = max(h.Bytes+count*weight, 0)
	if h.Pending <= 0 {
		delete(s.Owners, string(key))
		return
	}
	s.ownedBytes += h.Bytes
}

// deletion identifies the timers that were pending when their topic was deleted.
type deletion struct {
	Offset int64   // of the record that deleted the topic
	Copies []int64 `json:",omitempty"` // rolled copies of such timers that follow that record, sorted
}

func (d deletion) covers(phy int64) bool {
	_, copied := slices.BinarySearch(d.Copies, phy)
	return phy < d.Offset || copied
}

// region counts the pending timers in one part of the log. Bytes is the weight of Added timers, which
// are the pending ones unless a broker of level 2 has left settled ones in the count.
type region struct{ Pending, Added, Bytes int64 }

func (r region) averageSize() int64  { return r.Bytes / max(r.Added, 1) }
func (r region) pendingBytes() int64 { return r.averageSize() * r.Pending }

func newSummary(regionSize int64) *summary {
	return &summary{
		FirstOffset: math.MaxInt64, RegionSize: regionSize,
		Regions: map[int64]region{}, Topics: map[string]*int64{}, Deleted: map[string]deletion{},
		Owners: map[string]*holding{},
	}
}

func (s *summary) add(phy, weight int64, topic []byte) {
	s.FirstOffset = min(s.FirstOffset, phy)
	start := phy - phy%s.RegionSize
	r := s.Regions[start]
	s.setRegion(start, region{r.Pending + 1, r.Added + 1, r.Bytes + weight})
	n := s.Topics[string(topic)]
	if n == nil {
		n = new(int64)
		s.Topics[string(topic)] = n
	}
	*n++
}

// remove takes a weight of 0 for the average.
func (s *summary) remove(phy, weight int64, topic []byte) {
	start := phy - phy%s.RegionSize
	r := s.Regions[start]
	s.setRegion(start, region{max(r.Pending-1, 0), r.Added - 1, max(r.Bytes-cmp.Or(weight, r.averageSize()), r.Pending)})
	if n := s.Topics[string(topic)]; n != nil && *n > 1 {
		*n--
	} else {
		delete(s.Topics, string(topic))
		delete(s.Deleted, string(topic))
	}
}

func (s *summary) setRegion(start int64, r region) {
	s.bytes += r.pendingBytes() - s.Regions[start].pendingBytes()
	s.Regions[start] = r
	if r.Pending == 0 {
		delete(s.Regions, start)
	}
}

// pin returns a log offset at or below every pending timer, or math.MaxInt64.
func (s *summary) pin() int64 {
	lowest := int64(math.MaxInt64)
	for start := range s.Regions {
		lowest = min(lowest, start)
	}
	return lowest
}

func (s *summary) encode() json.RawMessage {
	if invariant.Enabled {
		s.checkTotals()
	}
	data, _ := json.Marshal(s) // Numbers and strings always encode.
	return data
}

func (s *summary) validate() error {
	valid := s.RegionSize > 0 && s.FirstOffset >= 0 && s.Regions != nil && s.Topics != nil && s.Deleted != nil
	for _, n := range s.Topics {
		valid = valid && n != nil
	}
	for _, h := range s.Owners {
		valid = valid && h != nil
	}
	if !valid || s.Owners == nil {
		return errors.New("cannot load the saved counts of pending timer messages: a field is missing or out of range")
	}
	return nil
}
