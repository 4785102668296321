package pins

import "math"

const (
	// Unlimited is a Capacity that is unknown, or a limit that does not apply.
	Unlimited = math.MaxInt64
	// keptSegments is the room for the copies of one segment, which can reach into a second, and for
	// the segment that is allocated ahead.
	keptSegments = 3
)

// Room is what the retention of one replica reports after a pass. Offsets are those of the log.
type Room struct {
	// Capacity is the size in bytes at which the log would make the replica refuse sends.
	Capacity int64
	// Start is the start of the replica's log.
	Start int64
	// Below is the end of the oldest segment if only a pin keeps that segment, and otherwise 0.
	Below int64
	// Before the next pass, deliveries may extend the log up to Limit, and sends up to Stop. Neither
	// applies to a replica whose retention cannot make room.
	Limit, Stop int64
}

// Valid reports whether r can be the result of a pass.
func (r Room) Valid() bool {
	return r.Capacity >= 0 && r.Start >= 0 && r.Limit >= 0 && r.Stop >= r.Limit && (r.Below == 0 || r.Below > r.Start)
}

// futile reports whether the replica waits for copies that would free too little. Copying a log
// that is three quarters pinned writes three bytes for each that it frees, and a fuller one would be
// copied without end. Admission keeps the pinned records below half of Capacity.
func (r Room) futile(end, pinnedBytes int64) bool {
	return r.Below > 0 && pinnedBytes > min(end-r.Start, r.Capacity)/4*3
}

// Disk describes the partitions of a log. Ratios are percent of Total.
type Disk struct {
	Total, Free int64
	// LogBytes is the space that the segments take.
	LogBytes int64
	// Retention deletes segments of any age above ForcedRatio. Sends are refused above FullRatio.
	ForcedRatio, FullRatio int
}

// Capacity returns the value of Room.Capacity.
func (d Disk) Capacity() int64 { return max(d.LogBytes+d.below(float64(d.FullRatio)), 0) }

// Limits returns Room.Limit and Room.Stop for a log that ends at end. Deliveries get the first half
// of the space between the two ratios. Sends leave room for the copies that free a segment.
func (d Disk) Limits(end, segmentSize int64) (limit, stop int64) {
	limit = end + max(d.below(float64(min(d.ForcedRatio, d.FullRatio)+d.FullRatio)/2), 0)
	if room := max(d.below(float64(d.FullRatio)), d.Free-keptSegments*segmentSize); room > 0 {
		return limit, end - end%segmentSize + segmentSize + room // The last segment is allocated already.
	}
	return limit, end
}

// below returns how many bytes the disk is below a ratio.
func (d Disk) below(ratio float64) int64 { return d.Free - int64(float64(d.Total)*(100-ratio)/100) }
