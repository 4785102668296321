package cold

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/castor-mq/castor/internal/base/codec"
)

// Segment describes the object of one CommitLog segment.
type Segment struct {
	Key       string
	Base, End int64 // The range of log offsets.
	// RecordBytes and SummaryBytes are the sizes of the two parts of the object's content.
	RecordBytes, SummaryBytes int64
	// MinTimeMs and MaxTimeMs bound the store times of the records.
	MinTimeMs, MaxTimeMs int64
	// FirstKeyed and LastKeyed are the offsets of the outermost records with index keys, or -1.
	FirstKeyed, LastKeyed int64
	// AddedAt is the log offset of the record that added the segment, or 0 if it was adopted ahead of
	// that record.
	AddedAt int64
	// Holes are in log order.
	Holes []Hole
}

// EstimateTime interpolates the store time of the record at a log offset.
func (s *Segment) EstimateTime(offset int64) int64 {
	share := float64(max(offset-s.Base, 0)) / float64(s.End-s.Base)
	return s.MinTimeMs + int64(share*float64(s.MaxTimeMs-s.MinTimeMs))
}

// Catalog lists a log's objects. It is immutable.
type Catalog struct {
	// Version counts the operations. It is 0 if the log has never used cold storage.
	Version int64
	Active  bool
	// Start and End bound the archived part of the log. Offsets between them that are in no segment
	// were deleted before they could be uploaded.
	Start, End int64
	Segments   []Segment
	// Planned has the Key and Base of the upload in progress. Key is empty if there is none.
	Planned Segment
	// Garbage holds the keys of the objects that are still to be deleted.
	Garbage []string

	// The fields below belong to format level 3.

	// InheritedTo is the end of the segments whose objects belong to the log that this one was
	// restored from (C5).
	InheritedTo int64
	Retention   Retention
	// Deletions lists the deletions of topics between Start and End, in log order. A restore needs
	// them only if it cannot read the first message of the topic's successor.
	Deletions []Deletion
}

// Retention holds the group's settings that destroy cold messages.
type Retention struct {
	// Hours is coldStoreReservedTime, or 0 if each master's own value applies.
	Hours int64
	// CommandedAt is the log offset of the last OpSetHours.
	CommandedAt int64
	// DeleteAll is the last coldStoreDeleteAll that was commanded since the catalog was activated.
	DeleteAll bool
}

// Deletion is the deletion of a topic at a log offset.
type Deletion struct {
	Topic string
	At    int64
}

// From returns the segments that end above a log offset.
func (c *Catalog) From(offset int64) []Segment {
	return c.Segments[len(c.Before(offset)):]
}

// Before returns the segments that end at or below an offset.
func (c *Catalog) Before(offset int64) []Segment {
	return c.Segments[:sort.Search(len(c.Segments), func(i int) bool { return c.Segments[i].End > offset })]
}

// Find returns the segment that holds a log offset, or nil.
func (c *Catalog) Find(offset int64) *Segment {
	if rest := c.From(offset); len(rest) > 0 && rest[0].Base <= offset {
		return &rest[0]
	}
	return nil
}

// OpKind identifies an operation. The values are stored.
type OpKind int64

// The operations, each with the fields of Op.Segment that it uses.
const (
	OpBegin   OpKind = iota + 1 // Activates the catalog. Uploads continue at Base.
	OpPlan                      // Reserves Key for the segment at Base.
	OpAdd                       // Adds the planned segment.
	OpExpire                    // Turns the segments up to End into garbage.
	OpRetire                    // Turns all objects into garbage and deactivates the catalog.
	OpDeleted                   // Forgets the garbage up to and including Key.

	// The following operations belong to format level 3.

	OpGiveUp       // Forgets the segment of Key, and leaves its object alone.
	OpInherit      // Marks the segments up to End as inherited, and forgets the plan and the garbage.
	OpTakeOver     // Ends the effect of OpInherit on the remaining segments.
	OpSetHours     // Sets the retention to Base hours by command. 0 is for ever.
	OpRaiseHours   // Is like OpSetHours, but comes from a master's file.
	OpSetDeleteAll // Records a command that sets coldStoreDeleteAll, to true if Base is 1.
	OpDeleteTopic  // Records that the topic Key was deleted at Base.
	OpReplace      // Gives the segment at Base another object, and leaves the old one alone.
	opEnd
)

// Op is a change of the catalog.
type Op struct {
	Kind OpKind
	Segment
}

// InheritOp returns the operation with which a restored log continues.
func InheritOp(c *Catalog) Op { return Op{OpInherit, Segment{End: c.End}} }

// Apply returns the catalog after the operation at a log offset. Outdated ones have no effect.
func (c *Catalog) Apply(op Op, at int64) *Catalog {
	next := *c
	next.Version++
	next.Garbage = slices.Clip(next.Garbage)
	beginsAnew := !c.Active || op.Base > c.End
	switch {
	case op.Kind == OpBegin && beginsAnew:
		next.Active = true
		next.End = op.Base
		next.Retention.DeleteAll = false
		next.dropPlan()
	case op.Kind == OpPlan && c.Active && op.Base == c.End && op.Key != c.Planned.Key:
		next.dropPlan()
		next.Planned = op.Segment
		// The key is garbage if it was adopted ahead of an OpRetire that precedes its upload.
		next.Garbage = slices.DeleteFunc(slices.Clone(next.Garbage), func(key string) bool { return key == op.Key })
	case op.Kind == OpAdd && op.Key == c.Planned.Key && op.Base == c.End:
		op.AddedAt = at
		next.Segments = append(slices.Clip(c.Segments), op.Segment)
		next.End = op.End
		next.Planned = Segment{}
	case op.Kind == OpAdd && c.isAdopted(op.Segment):
		next.replace(op.Segment, at)
	case op.Kind == OpExpire:
		next.expire(op.End)
	case op.Kind == OpRetire:
		next.Active = false
		next.expire(c.End)
		next.dropPlan()
		next.InheritedTo = 0
	case op.Kind == OpDeleted:
		next.Garbage = next.Garbage[slices.Index(c.Garbage, op.Key)+1:]
	default:
		next.applyLevel3(op, at)
	}
	next.Start = next.End
	if len(next.Segments) > 0 {
		next.Start = next.Segments[0].Base
	}
	for len(next.Deletions) > 0 && next.Deletions[0].At < next.Start {
		next.Deletions = next.Deletions[1:]
	}
	return &next
}

func (c *Catalog) applyLevel3(op Op, at int64) {
	switch op.Kind {
	case OpGiveUp:
		c.Segments = slices.DeleteFunc(slices.Clone(c.Segments), func(s Segment) bool { return s.Key == op.Key })
	case OpReplace:
		c.replace(op.Segment, at)
	case OpInherit:
		c.InheritedTo = op.End
		c.Planned = Segment{}
		c.Garbage = nil
	case OpTakeOver:
		c.InheritedTo = 0
	case OpSetHours:
		c.Retention.Hours = cmp.Or(op.Base, -1)
		c.Retention.CommandedAt = at
	case OpRaiseHours:
		c.Retention.Hours = cmp.Or(op.Base, -1)
	case OpSetDeleteAll:
		c.Retention.DeleteAll = op.Base == 1
	case OpDeleteTopic:
		if n := len(c.Deletions); n == 0 || c.Deletions[n-1].At < op.Base {
			c.Deletions = append(slices.Clip(c.Deletions), Deletion{op.Key, op.Base})
		}
	default:
	}
}

// replace does not ask for the plan, which a catalog that has adopted later segments lacks.
func (c *Catalog) replace(s Segment, at int64) {
	i := len(c.Before(s.Base))
	if i == len(c.Segments) || c.Segments[i].Base != s.Base || c.Segments[i].End != s.End {
		return
	}
	s.AddedAt = at
	c.Segments = slices.Clone(c.Segments)
	c.Segments[i] = s
	if c.Planned.Key == s.Key {
		c.Planned = Segment{}
	}
	c.Garbage = slices.DeleteFunc(slices.Clone(c.Garbage), func(key string) bool { return key == s.Key })
}

// Inherited returns the segments whose objects belong to the log that this one was restored from.
func (c *Catalog) Inherited() []Segment {
	return c.Before(c.InheritedTo)
}

// Adopt returns the catalog with those segments that continue it, up to a log offset.
func (c *Catalog) Adopt(segments []Segment, to int64) *Catalog {
	for _, s := range segments {
		if c.Active && s.Base == c.End && s.End <= to {
			c = c.Apply(Op{OpPlan, s}, 0).Apply(Op{OpAdd, s}, 0)
		}
	}
	return c
}

func (c *Catalog) isAdopted(s Segment) bool {
	listed := c.Find(s.Base)
	return listed != nil && listed.AddedAt == 0 && listed.Key == s.Key
}

// Comparable returns an encoding that is the same on all replicas at one log offset. It leaves out
// what an adoption changes for good, and fails while an adopted segment is ahead of the log.
func (c *Catalog) Comparable() (data []byte, ok bool) {
	same := Catalog{
		Version: 1, Active: c.Active, Segments: c.Segments,
		InheritedTo: c.InheritedTo, Retention: c.Retention, Deletions: c.Deletions,
	}
	return same.Encode(nil), !slices.ContainsFunc(c.Segments, func(s Segment) bool { return s.AddedAt == 0 })
}

func (c *Catalog) expire(to int64) {
	for ; len(c.Segments) > 0 && c.Segments[0].End <= to; c.Segments = c.Segments[1:] {
		if c.Segments[0].End > c.InheritedTo {
			c.Garbage = append(c.Garbage, c.Segments[0].Key)
		}
	}
}

func (c *Catalog) dropPlan() {
	if c.Planned.Key != "" {
		c.Garbage = append(c.Garbage, c.Planned.Key)
		c.Planned = Segment{}
	}
}

// Encode returns the operation as it is stored in the log.
func (op Op) Encode() string {
	data := op.appendTo(codec.AppendInts(nil, int64(op.Kind)))
	if len(op.Holes) > 0 {
		data = op.appendHoles(data)
	}
	return string(data)
}

// DecodeOp reverses Op.Encode.
func DecodeOp(data string) (Op, error) {
	d := codec.NewReader([]byte(data), ErrCorrupt)
	op := Op{Kind: OpKind(d.Int()), Segment: readSegment(&d)}
	hasObject := op.Kind == OpAdd || op.Kind == OpReplace
	if hasObject && d.Len() > 0 {
		op.readHoles(&d)
	}
	d.Require(op.Kind >= OpBegin && op.Kind < opEnd, "operation")
	d.Require(!hasObject || op.valid(), "segment")
	return op, d.Finish()
}

// Encode appends the catalog. An unused catalog appends nothing.
func (c *Catalog) Encode(dst []byte) []byte {
	if c.Version == 0 {
		return dst
	}
	var active int64
	if c.Active {
		active = 1
	}
	dst = codec.AppendInts(dst, c.Version, active, c.Start, c.End, int64(len(c.Segments)))
	for i := range c.Segments {
		dst = c.Segments[i].appendTo(dst)
	}
	dst = codec.AppendInts(c.Planned.appendTo(dst), int64(len(c.Garbage)))
	for _, key := range c.Garbage {
		dst = codec.AppendString(dst, key)
	}
	return c.appendLevel3(dst)
}

// appendLevel3 appends nothing unless an operation of level 3 has had an effect.
func (c *Catalog) appendLevel3(dst []byte) []byte {
	if c.InheritedTo == 0 && c.Retention == (Retention{}) && len(c.Deletions) == 0 &&
		!slices.ContainsFunc(c.Segments, func(s Segment) bool { return len(s.Holes) > 0 }) {
		return dst
	}
	var deleteAll int64
	if c.Retention.DeleteAll {
		deleteAll = 1
	}
	dst = codec.AppendInts(dst, c.InheritedTo, c.Retention.Hours, c.Retention.CommandedAt, deleteAll)
	dst = codec.AppendInts(dst, int64(len(c.Deletions)))
	for _, deletion := range c.Deletions {
		dst = codec.AppendInts(codec.AppendString(dst, deletion.Topic), deletion.At)
	}
	for i := range c.Segments {
		dst = c.Segments[i].appendHoles(dst)
	}
	return dst
}

func (c *Catalog) readLevel3(d *codec.Reader) {
	c.InheritedTo = d.Int()
	c.Retention = Retention{Hours: d.Int(), CommandedAt: d.Int(), DeleteAll: d.UpTo(1) == 1}
	for range d.Count() {
		c.Deletions = append(c.Deletions, Deletion{d.Text(), d.Int()})
	}
	for i := range c.Segments {
		c.Segments[i].readHoles(d)
	}
}

func (s *Segment) appendHoles(dst []byte) []byte {
	dst = codec.AppendInts(dst, int64(len(s.Holes)))
	end := s.Base
	for _, h := range s.Holes {
		dst = codec.AppendInts(dst, h.Base-end, h.End-h.Base)
		end = h.End
	}
	return dst
}

func (s *Segment) readHoles(d *codec.Reader) {
	end := s.Base
	for range d.Count() {
		base := end + d.UpTo(s.End-end)
		end = base + d.UpTo(s.End-base)
		s.Holes = append(s.Holes, Hole{base, end})
	}
}

// DecodeCatalog reverses Catalog.Encode.
func DecodeCatalog(data []byte) (*Catalog, error) {
	if len(data) == 0 {
		return &Catalog{}, nil
	}
	d := codec.NewReader(data, ErrCorrupt)
	c := &Catalog{Version: d.Int(), Active: d.UpTo(1) == 1, Start: d.Int(), End: d.Int()}
	d.Require(c.Version > 0, "version")
	for n, end := d.Count(), c.Start; n > 0 && d.Err() == nil; n-- {
		s := readSegment(&d)
		d.Require(s.valid() && s.Base >= end && s.End <= c.End, "segment")
		c.Segments = append(c.Segments, s)
		end = s.End
	}
	c.Planned = readSegment(&d)
	for range d.Count() {
		c.Garbage = append(c.Garbage, d.Text())
	}
	if d.Len() > 0 {
		c.readLevel3(&d)
	}
	return c, d.Finish()
}

func (s *Segment) valid() bool { return s.Key != "" && s.End > s.Base && s.RecordBytes <= s.End-s.Base }

func (s *Segment) appendTo(dst []byte) []byte {
	return codec.AppendInts(codec.AppendString(dst, s.Key), s.Base, s.End, s.RecordBytes, s.SummaryBytes,
		s.MinTimeMs, s.MaxTimeMs, s.FirstKeyed, s.LastKeyed, s.AddedAt)
}

func readSegment(d *codec.Reader) Segment {
	const maxPartBytes = 1 << 40
	return Segment{
		Key: d.Text(), Base: d.UpTo(math.MaxInt64), End: d.UpTo(math.MaxInt64),
		RecordBytes: d.UpTo(maxPartBytes), SummaryBytes: d.UpTo(maxPartBytes),
		MinTimeMs: d.Int(), MaxTimeMs: d.Int(), FirstKeyed: d.Int(), LastKeyed: d.Int(), AddedAt: d.Int(),
	}
}
