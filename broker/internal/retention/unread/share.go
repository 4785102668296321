package unread

import "github.com/castor-mq/castor/internal/base/limits"

// Sizes in this file are bytes, and capacity is that of the log on the replicas that suffice.

// share returns the size of kept messages beyond which sends are refused. All pinned messages together
// must stay within three quarters of the capacity. Several topics can take a quarter more than the share, and
// their equal parts another share.
func share(capacity, otherPins int64) int64 {
	return max(min(capacity/6, (capacity/4*3-otherPins)/9*4), 1)
}

// ceiling returns the size beyond which retries and dead letters do not grow.
func ceiling(capacity int64) int64 { return capacity / 3 }

// graceRoom returns the size up to which messages are kept for a grace alone.
func graceRoom(capacity, otherPins int64) int64 {
	return max(min(capacity/3, capacity/4*3-otherPins), 0)
}

// fullness returns how near a topic is to a refusal, which comes above 1. The largest topic is the nearest, and
// none is refused within its equal part of the share.
func fullness(share, equalPart, total, own int64) float64 {
	return min(float64(limits.Pressure(total, own))/float64(share), float64(own)/float64(equalPart))
}

// stretch is a part of a queue that is owed and not charged.
type stretch struct{ from, to, bytes int64 }

// cut returns the offset from which each stretch is kept. They may fill three quarters of the share, so that
// a replay does not stop the producers. If that is too little, each keeps the same part of its newest messages.
func cut(list []stretch, share, charged int64) (offsets []int64) {
	room := max(share/4*3-charged, 0)
	var wanted int64
	for _, s := range list {
		wanted += s.bytes
	}
	for _, s := range list {
		if wanted > room {
			s.from = s.to - int64(float64(s.to-s.from)*float64(room)/float64(wanted))
		}
		offsets = append(offsets, s.from)
	}
	return offsets
}
