package commitlog

// A Range is a part of one segment.
type Range struct {
	Offset int64
	Size   int
}

// isWithin reports whether a range lies between two offsets.
func (r Range) isWithin(from, to int64) bool {
	return r.Offset >= from && r.Size >= 0 && int64(r.Size) <= to-r.Offset
}

// AppendRanges appends as many of the first ranges as it can read at once, and returns their number.
// It calls accept with the copy of each, and ends before one that is refused or cannot be read. Like
// AppendRange, it may block for ranges that are not resident.
func (l *Log) AppendRanges(dst []byte, ranges []Range, accept func(i int, b []byte) bool) ([]byte, int) {
	if m, n := l.pinResident(ranges); m != nil {
		if out, n, err := l.appendMapped(dst, m, ranges[:n], accept); err == nil {
			return out, n
		}
	}
	n := 0
	size := 0
	for n < len(ranges) && ranges[n].Offset == ranges[0].Offset+int64(size) {
		n, size = n+1, size+ranges[n].Size
	}
	at := len(dst)
	dst, err := l.AppendRange(dst, ranges[0].Offset, size)
	for i, r := range ranges[:n] {
		if err != nil || !accept(i, dst[at:][:r.Size]) {
			return dst[:at], i
		}
		at += r.Size
	}
	return dst, n
}

// pinResident returns how many of the first ranges are resident in one segment, and its pinned mapping. That is nil if
// none can be read from there.
func (l *Log) pinResident(ranges []Range) (m *mapping, n int) {
	s := l.segmentOf(ranges[0].Offset)
	if s == nil || l.cfg.NoMapping {
		return nil, 0
	}
	end := min(s.end, l.End())
	for _, r := range ranges {
		if !r.isWithin(s.base, end) || !l.isResident(s, r) {
			break
		}
		n++
	}
	if n == 0 {
		return nil, 0
	}
	return s.pin(), n
}
