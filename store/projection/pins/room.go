package pins

import "math"

const (
	// Unlimited is a Capacity that is unknown, or a limit that does not apply.
	Unlimited = math.MaxInt64
	// keptSegments is the room for the copies of one segment, which can reach into a second.
	keptSegments = 2
	// progressShare divides a segment into the part that consumers may write after sends have stopped.
	progressShare = 4
	// fetchMargin is the percent of a disk between fetching segments back and deleting them by force.
	fetchMargin = 5
)

// Room is what the retention of one replica reports after a pass. Offsets are those of the log.
type Room struct {
	// Capacity is the size in bytes at which the log would make the replica refuse sends.
	Capacity int64
	// Start is the start of the replica's log.
	Start int64
	// Below is the end of the oldest segment if only a pin keeps that segment, and otherwise 0.
	Below int64
	// Before the next pass, deliveries may extend the log up to Limit, and sends up to Stop.
	Limit, Stop int64
	// Short is the offset below which the replica deletes for lack of space, now or soon, as far as
	// Board.Spare allows that. It is 0 if the replica has room, or does not ask.
	Short int64
}

// Valid reports whether r can be the result of a pass.
func (r Room) Valid() bool {
	belowIsValid := r.Below == 0 || r.Below > r.Start
	return r.Capacity >= 0 && r.Start >= 0 && r.Limit >= 0 && r.Stop >= r.Limit && belowIsValid
}

// futile reports whether the replica waits for copies that would free too little.
func (r Room) futile(end, pinnedBytes int64) bool {
	return r.Below > 0 && r.IsMostlyPinned(end, pinnedBytes)
}

// IsMostlyPinned reports whether copies would free too little on the replica. Copying a log
// that is three quarters pinned writes three bytes for each that it frees, and a fuller one would be
// copied without end. The shares that admission grants add up to three quarters of Capacity.
func (r Room) IsMostlyPinned(end, pinnedBytes int64) bool {
	return pinnedBytes > min(end-r.Start, r.Capacity)/4*3
}

// Disk describes the partitions of a log. Ratios are percent of Total.
type Disk struct {
	Total, Free           int64
	Segments, SegmentSize int64
	// Retention deletes segments of any age above ForcedRatio. Sends are refused above FullRatio.
	ForcedRatio, FullRatio int
	// Pinned means that some service has a pin.
	Pinned bool
	// Allocated is the log offset at which the segments end, with one that is made ahead of need.
	Allocated int64
}

// Capacity returns the value of Room.Capacity.
func (d Disk) Capacity() int64 {
	return max(d.Segments*d.SegmentSize+d.below(float64(d.FullRatio)), 0)
}

// Excess returns the number of segments that retention deletes for lack of space, now or soon. It looks
// ahead by two segments and a percent of the disk.
func (d Disk) Excess() int64 {
	return max(0, (3*d.SegmentSize-1-d.below(float64(d.ForcedRatio-1)))/d.SegmentSize)
}

// Cramped reports whether retention must act as it does above ForcedRatio, because the space above
// that ratio would not hold the copies which free a pinned segment.
func (d Disk) Cramped() bool { return d.Pinned && d.Free < 2*keptSegments*d.SegmentSize }

// Roomy reports whether the disk can take a further old segment and stay well clear of Cramped and
// of both ratios. used is the use of the fullest partition that retention heeds, in percent.
func (d Disk) Roomy(used int) bool {
	ratio := min(d.ForcedRatio, d.FullRatio) - fetchMargin
	return used <= ratio && d.below(float64(ratio)) >= 2*d.SegmentSize && d.Free >= (2*keptSegments+3)*d.SegmentSize
}

// Limits returns Room.Limit and Room.Stop for a log that ends at end. freeing says that retention is
// making room, and willFree that it will begin to when the disk passes ForcedRatio.
func (d Disk) Limits(end int64, freeing, willFree bool) (limit, stop int64) {
	limit = Unlimited
	stop = Unlimited
	if d.Free > Unlimited/4 { // An elastic file system reports so much that the offsets would overflow.
		return limit, stop
	}
	// Deliveries get the first half of the space between the two ratios, or less where the second half
	// would not hold the copies and the segments that are allocated ahead.
	room := d.below(float64(d.ForcedRatio+d.FullRatio) / 2)
	early := min(room, d.below(float64(d.FullRatio))-2*keptSegments*d.SegmentSize)
	if freeing {
		limit = end + max(early, 0)
	} else if willFree && room > 0 {
		limit = end + max(early, d.SegmentSize/2)
	}
	spare := d.Free - keptSegments*d.SegmentSize
	makesRoom := freeing || willFree
	switch {
	case !d.Pinned:
	case makesRoom && spare > 0:
		stop = end - end%d.SegmentSize + d.SegmentSize + spare // The last segment is allocated already.
	case freeing:
		stop = end
	case d.Segments > 1: // A segment may expire later, and its copies must fit then.
		limit = end + max(d.below(float64(d.FullRatio)), spare, 0)
	}
	if d.Pinned && d.Segments > 1 {
		stop = min(stop, max(d.copiesOnly()-d.SegmentSize/progressShare, 0))
	}
	// A pin may appear in the last segment before the next pass, however late that is. Its copies can
	// use the room of the older segments as well.
	if room := d.Free + (d.Segments-keptSegments)*d.SegmentSize; room > d.SegmentSize {
		stop = min(stop, end-end%d.SegmentSize+room)
	}
	return min(limit, stop), stop
}

// copiesOnly returns the offset from which the log is kept for copies, whatever retention waits for.
// A disk that ran full could not free a pinned segment later. On a small disk, the part that is kept
// is at most half of the space above FullRatio.
func (d Disk) copiesOnly() int64 {
	kept := min(3*d.SegmentSize/2, (d.Free-d.below(float64(d.FullRatio)))/2)
	return d.Allocated + d.Free - d.Free%d.SegmentSize - kept
}

// below returns how many bytes the disk is below a ratio.
func (d Disk) below(ratio float64) int64 { return d.Free - int64(float64(d.Total)*(100-ratio)/100) }
