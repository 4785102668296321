package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

// Status is what a read of a queue came to (GetMessageStatus).
type Status int

// The statuses; the names are Java's.
const (
	Found Status = iota
	NoMatchedMessage
	MessageWasRemoving
	OffsetFoundNull
	OffsetOverflowBadly
	OffsetOverflowOne
	OffsetTooSmall
	NoMatchedLogicQueue
	NoMessageInQueue
	OffsetReset
)

var statusNames = [...]string{"FOUND", "NO_MATCHED_MESSAGE", "MESSAGE_WAS_REMOVING", "OFFSET_FOUND_NULL", "OFFSET_OVERFLOW_BADLY",
	"OFFSET_OVERFLOW_ONE", "OFFSET_TOO_SMALL", "NO_MATCHED_LOGIC_QUEUE", "NO_MESSAGE_IN_QUEUE", "OFFSET_RESET"}

// String returns Java's name.
func (s Status) String() string { return statusNames[s] }

// Filter decides which messages a reader gets. Tags is asked first, from the queue alone; Props only if it is not nil, from the
// record.
type Filter struct {
	Tags  func(code int64) bool
	Props func(p message.Props) bool
	// Cost, which may be nil, estimates the work of Props for properties of this many bytes.
	Cost func(propertyBytes int) int
	// MaxWork, unless it is 0, bounds the sum of Cost in one read, with a little for each record.
	MaxWork int
}

// Limits of one read (MessageStoreConfig.maxTransfer*, maxFilterMessageSize).
type Limits struct {
	Count     int // messages
	Bytes     int
	ScanUnits int // units looked at
}

// Plan is what a read found. It is a reply's body: a verified copy of the messages. A Plan can be used again.
type Plan struct {
	Status Status
	Next   int64 // where to read next
	Min    int64
	Max    int64
	Count  int
	// LastPhy is the log offset of the last message looked at, -1 if none was.
	LastPhy int64
	// Work is what the read has used of Filter.MaxWork, and OutOfWork says that it ended for that limit.
	Work      int
	OutOfWork bool
	// GivenUp holds the offsets below Next of the messages that are left out because no copy is intact.
	GivenUp []int64

	// A read either picks all its messages and then loads them, or loads each at once.
	//
	// Invariant: bytes is the size of the Count messages. After the read, records holds them.
	picks   []pick
	ranges  []commitlog.Range // The places of picks in the log.
	records []byte
	bytes   int
	view    message.View
	// stopsAtDeleted ends the read at a message that has left the log, instead of skipping it.
	stopsAtDeleted bool

	// These are set by the first message that is read from cold storage.
	archiveDeadline time.Time
	firstArchived   int64
}

// ErrCold means that the read needs the disk: repeat it where that is allowed.
var ErrCold = errors.New("store: the read must be repeated in the background, as the messages are not in memory")

// Read looks for messages in q from offset on and says in p what to send and where to go on. With hot it fails with ErrCold
// rather than touch the disk.
func (s *Store) Read(p *Plan, q *queue.Queue, offset int64, lim Limits, f Filter, hot bool) error {
	err := s.read(p, q, offset, lim, f, hot)
	hasPassedDeleted := p.Status == MessageWasRemoving || offset < p.Min
	switch {
	case err != nil || !hasPassedDeleted || !s.cold.IsUnsettled(q):
		return err
	case hot:
		return ErrCold
	}
	return cmp.Or(s.cold.Settle(q), s.read(p, q, offset, lim, f, hot))
}

func (s *Store) read(p *Plan, q *queue.Queue, offset int64, lim Limits, f Filter, hot bool) error {
	*p = Plan{picks: p.picks[:0], ranges: p.ranges, records: p.records[:0], LastPhy: -1, Next: offset}
	if q == nil {
		p.Status, p.Next = NoMatchedLogicQueue, 0
		return nil
	}
	low, err := s.MinOffset(q)
	if err != nil && offset < low {
		return err
	}
	p.Min, p.Max = low, q.Max()
	switch {
	case p.Max == 0:
		p.Status, p.Next = NoMessageInQueue, 0
	case offset < p.Min:
		p.Status, p.Next = OffsetTooSmall, p.Min
	case offset == p.Max:
		p.Status = OffsetOverflowOne
	case offset > p.Max:
		p.Status, p.Next = OffsetOverflowBadly, p.Max
	default:
		if q.IsView() {
			f = s.withoutHidden(p, q, f)
		}
		if horizon, _, ok := s.compacted(q); ok {
			return s.collectCompacted(p, q, horizon, lim, f, hot)
		}
		if from, to := s.copiedSpan(q, offset); from < to {
			return s.collectSurvivors(p, q, to, lim, f, hot)
		}
		if s.isCopied(q, low) {
			if next, err := s.nextStored(q, offset); next > offset { // The reader has come to a gap.
				p.Status = NoMatchedMessage
				p.Min = next
				p.Next = next
				return err
			}
		}
		return s.collect(p, q, lim, f, hot)
	}
	return nil
}

// collect walks the units of the queue.
func (s *Store) collect(p *Plan, q *queue.Queue, lim Limits, f Filter, hot bool) error {
	var batch [64]queue.Unit
	looked := 0
	removed := false
	p.Status = NoMatchedMessage
	for p.Next < p.Max {
		var n int
		var err error
		next := batch[:]
		if f.Tags == nil && f.Props == nil { // One more unit shows whether the last inner batch goes on.
			next = next[:min(max(lim.Count-p.Count, 8)+1, len(next))]
		}
		if hot {
			n, err = q.ReadCached(p.Next, next)
		} else {
			n, err = q.Read(p.Next, next)
		}
		if errors.Is(err, vfs.ErrWouldBlock) {
			return s.stop(p, q, removed, ErrCold)
		}
		if errors.Is(err, queue.ErrRange) { // expired or deleted under the read
			return s.finish(p, q, true, hot)
		}
		if err != nil {
			return err
		}
		for _, u := range batch[:n] {
			if u.Size <= 0 { // The disk has lost the page. Going on would skip the message.
				return fmt.Errorf("consume queue %s-%d has no unit at offset %d", q.Topic, q.ID, p.Next)
			}
			if u.Phy == p.LastPhy && !u.Filler() { // a further message of the same inner batch
				p.Next++
				continue
			}
			if looked++; looked > lim.ScanUnits {
				return s.finish(p, q, removed, hot)
			}
			switch full, ok, err := s.take(p, q, u, lim, f, hot); {
			case errors.Is(err, ErrCold):
				return s.stop(p, q, removed, err)
			case err != nil:
				return err
			case full:
				return s.finish(p, q, removed, hot)
			case !ok && (p.stopsAtDeleted || s.isCopied(q, p.Next)):
				return s.finish(p, q, true, hot)
			case !ok && u.Phy >= s.MinPhyOffset(): // It has not expired, so cold storage has given it up.
				if removed = true; f.Tags == nil || f.Tags(u.Tags) {
					p.GivenUp = append(p.GivenUp, p.Next)
				}
			case !ok:
				removed = true
				if p.Count == 0 { // The queue has yet to learn of the deletion.
					p.Min = p.Next + 1
				}
			}
			p.Next++
		}
	}
	return s.finish(p, q, removed, hot)
}

// stop ends a hot read where the disk would be needed: with what it has, if it has anything.
func (s *Store) stop(p *Plan, q *queue.Queue, removed bool, reason error) error {
	if p.Count == 0 {
		return reason
	}
	return s.finish(p, q, removed, true)
}

// take adds the message of one unit if it matches. full tells that the answer has no room for it; ok is false if the message is
// gone from the log.
func (s *Store) take(p *Plan, q *queue.Queue, u queue.Unit, lim Limits, f Filter, hot bool) (full, ok bool, err error) {
	if u.Filler() || u == units.Unknown {
		return false, true, nil
	}
	if u.Size == coldtier.UnrestoredSize && p.Count == 0 {
		return false, true, cold.ErrBadObject
	} else if u.Size == coldtier.UnrestoredSize {
		return true, true, nil
	}
	local := u.Phy >= s.Log.Min()
	if !local && s.Deleted(u.Phy) {
		return false, false, nil
	}
	switch forgotten := u.Size == units.ForgottenSize; {
	case forgotten && p.Count > 0:
		return true, true, nil
	case forgotten && hot:
		return false, true, ErrArchived
	case forgotten:
		return false, true, s.cold.RestoreAgain()
	}
	if p.Count > 0 && (p.Count >= lim.Count || p.bytes+int(u.Size) > lim.Bytes) {
		return true, true, nil
	}
	if f.Tags != nil && !f.Tags(u.Tags) {
		p.LastPhy = u.Phy
		return false, true, nil
	}
	switch k := (pick{p.Next, u}); {
	case !local && hot:
		return false, true, ErrArchived
	case !local:
		full, err = s.takeArchived(p, q, k, f)
	case !p.archiveDeadline.IsZero(): // A plan holds the messages of one tier.
		full = true
	case hot && !s.Log.Resident(k.place()): // even if the page cache has it: see docs/internals/design-choices.md
		err = ErrCold
	case f.Props != nil:
		s.Log.Announce([]commitlog.Range{k.place()}, !hot)
		full, err = p.takeLoaded(s, q, k, f, hot)
	default:
		p.picks = append(p.picks, k)
		p.LastPhy, p.Count, p.bytes = u.Phy, p.Count+1, p.bytes+int(u.Size)
	}
	return full, true, err
}

// takeLoaded loads the record of a message at once, and keeps it if it matches.
func (p *Plan) takeLoaded(s *Store, q *queue.Queue, k pick, f Filter, hot bool) (full bool, err error) {
	switch err := p.loadOne(s, q, k, hot); {
	case errors.Is(err, errGivenUp):
		return false, nil
	case errors.Is(err, errReadEnds):
		return true, nil
	case err != nil:
		return false, err
	}
	full = f.Props != nil && !p.spend(f)
	if !full {
		p.LastPhy = k.Phy
		if f.Props == nil || f.Props(p.view.Properties()) {
			p.Count, p.bytes = p.Count+1, len(p.records)
		}
	}
	p.records = p.records[:p.bytes]
	return full, nil
}

// spend reports whether the filter may be applied to p.view, and counts that work.
func (p *Plan) spend(f Filter) bool {
	if f.Cost == nil {
		return true
	}
	work := f.Cost(len(p.view.Properties())) + min(p.view.Size()/16, message.MaxProperties)
	if p.OutOfWork = f.MaxWork > 0 && p.Work+work > f.MaxWork; !p.OutOfWork {
		p.Work += work
	}
	return !p.OutOfWork
}

// finish loads the picks, and decides the status.
func (s *Store) finish(p *Plan, q *queue.Queue, removed, hot bool) error {
	if len(p.picks) > 0 {
		if err := p.load(s, q, hot); err != nil {
			return err
		}
	}
	switch {
	case p.Count > 0:
		p.Status = Found
		if !p.archiveDeadline.IsZero() {
			s.readAhead(p)
		}
	case removed && len(p.picks) == 0:
		p.Status = MessageWasRemoving
	}
	return nil
}

// Len is the number of bytes of the messages found.
func (p *Plan) Len() int { return p.bytes }

// AppendTo appends the messages.
func (p *Plan) AppendTo(dst []byte) []byte { return append(dst, p.records...) }

// Sift removes messages from a plan that has found some. choose is called for each, until it returns a
// stopAt that is not negative. The plan then ends before that message, whose offset stopAt must be.
func (p *Plan) Sift(choose func(*message.View) (keep bool, stopAt int64)) {
	rest, kept := p.records, p.records[:0]
	for p.Count = 0; p.view.Parse(rest) == nil; {
		size := p.view.Size()
		keep, stopAt := choose(&p.view)
		if stopAt >= 0 {
			p.Next = stopAt
			p.GivenUp = slices.DeleteFunc(p.GivenUp, func(offset int64) bool { return offset >= stopAt })
			break
		}
		if keep {
			kept, p.Count = append(kept, rest[:size]...), p.Count+1
		}
		rest = rest[size:]
	}
	if p.records, p.bytes = kept, len(kept); p.Count == 0 {
		p.Status = NoMatchedMessage
	}
}

// Boundary says which of two neighbours a search by time wants (BoundaryType).
type Boundary bool

// The two boundaries.
const (
	Lower Boundary = false // the first message stored at or after the time; Max if there is none
	Upper Boundary = true  // the last message stored at or before the time
)

// OffsetByTime searches a queue by store time. The result is in [Min, Max], unless it is that of a
// survivor of a compacted topic. It can be that of a hidden message.
func (s *Store) OffsetByTime(q *queue.Queue, ms int64, b Boundary) (int64, error) {
	if q == nil {
		return 0, nil
	}
	s.SettleMin(q)
	low, incomplete := s.cold.FirstStored(q)
	if skipped := s.cold.SkippedBelow(q); skipped != nil && ms > skipped.MaxTimeMs {
		incomplete = cold.IgnoreBadObject(incomplete)
	}
	first, err := q.Search(func(u queue.Unit) (bool, error) {
		t, err := s.cold.TimeNear(u, ms)
		if b == Upper {
			return t > ms, err
		}
		return t >= ms, err
	})
	if err == nil && s.hasOnlySurvivorsBelow(q, first) {
		return s.survivorByTime(q, ms, b, first)
	}
	if incomplete != nil && first <= low {
		return 0, incomplete
	}
	if err != nil || b == Lower {
		return first, err
	}
	return max(first-1, q.Min()), nil
}

// EarliestTime is the store time of the queue's first message, -1 if it has none.
func (s *Store) EarliestTime(q *queue.Queue) int64 {
	s.SettleMin(q)
	low, _ := s.MinOffset(q)
	if q == nil || low >= q.Max() {
		return -1
	}
	return s.TimeAt(q, low)
}

// TimeAt is the store time of one message, -1 if it is gone. While cold storage is unavailable, the
// time of a message there is an estimate.
func (s *Store) TimeAt(q *queue.Queue, offset int64) int64 { return s.timeAt(q, offset, false) }

func (s *Store) timeAt(q *queue.Queue, offset int64, estimateCold bool) int64 {
	if q == nil {
		return -1
	}
	if offset < q.Min() && s.survives(q, offset) {
		return s.survivorTime(q, offset)
	}
	u, err := q.At(offset)
	if err != nil || u.Filler() {
		return -1
	}
	if s.Deleted(u.Phy) && s.survives(q, offset) {
		return s.survivorTime(q, offset)
	}
	if !estimateCold || u.Phy >= s.Log.Min() {
		if t, err := s.StoreTime(u); err == nil {
			return t
		}
	}
	if segment := s.cold.Archived(u.Phy); segment != nil {
		return segment.EstimateTime(u.Phy)
	}
	return -1
}

// Reset makes p say that the reader's offset has been set to another by command.
func (p *Plan) Reset(offset int64, q *queue.Queue) {
	*p = Plan{Status: OffsetReset, Next: offset, picks: p.picks[:0], records: p.records[:0], LastPhy: -1}
	if q != nil {
		p.Min, p.Max = min(q.Min(), offset), q.Max()
	}
}
