package commitlog

import (
	"fmt"
	"runtime/debug"
	"syscall"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/message"
)

// This file holds every access to a segment's mapping. The kernel reports an I/O error there as
// SIGBUS, which would otherwise end the process.

// maxPrefetch bounds a prefetch. The processor notices a longer sequential read by itself.
const maxPrefetch = 2 << 10

// appendMapped is AppendRanges for ranges of a pinned mapping, which it unpins. accept may be nil.
//
// The next range is fetched from memory while this one is checked. That is done in two halves, because
// a processor stalls when more than about ten cache lines are on their way.
func (l *Log) appendMapped(dst []byte, m *mapping, ranges []Range, accept func(int, []byte) bool) (
	out []byte, n int, err error,
) {
	defer l.endMappedRead(m, debug.SetPanicOnFault(true), &err)
	base := m.of.base
	for _, r := range ranges { // Each may lie in another page, and the processor looks those up side by side.
		prefetch(m.b[r.Offset-base:][:min(r.Size, 1)])
	}
	for i, r := range ranges {
		var next []byte
		if i+1 < len(ranges) {
			next = m.b[ranges[i+1].Offset-base:][:min(ranges[i+1].Size, maxPrefetch)]
		}
		at := len(dst)
		prefetch(next[:len(next)/2])
		dst = append(dst, m.b[r.Offset-base:][:r.Size]...)
		prefetch(next[len(next)/2:])
		if accept != nil && !accept(i, dst[at:]) {
			return dst[:at], i, nil
		}
	}
	return dst, len(ranges), nil
}

// scanMapped scans n bytes at position at of a pinned mapping, and unpins it.
func (l *Log) scanMapped(m *mapping, at, n int64, v *message.View, f visitor) (next int64, err error) {
	defer l.endMappedRead(m, debug.SetPanicOnFault(true), &err)
	next = m.of.base + at
	return scanBytes(m.b[at:at+n], next, m.of.end, v, f)
}

// endMappedRead must be deferred. It turns a memory fault into an error and makes everything
// written so far cold, so that later reads use pread. Other panics pass.
func (l *Log) endMappedRead(m *mapping, panicOnFault bool, err *error) {
	debug.SetPanicOnFault(panicOnFault)
	m.unpin()
	p := recover()
	if p == nil {
		return
	}
	if _, fault := p.(interface{ Addr() uintptr }); !fault {
		panic(p)
	}
	*err = fmt.Errorf("read the memory-mapped segment %s: %w", m.of.path, syscall.EIO)
	l.opened.Store(l.End())
	for i := range m.of.windows {
		m.of.windows[i].loaded.Store(false)
	}
	l.log.Error("a segment of the commit log cannot be read; check the disk", zap.Error(*err))
}
