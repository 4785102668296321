package handoff

import (
	"encoding/binary"
	"slices"
)

// The layout of a connection state: two flag bytes, padding, the socket's output offsets before and after the
// latest write, then one opaque per slot.
const (
	// ConnStateSize is the size of a connection state's memory.
	ConnStateSize = 16 << 10
	// ConnStateHeaderSize is the length of the prefix that ConnStateClosed needs.
	ConnStateHeaderSize = 24

	closedFlag     = 0
	writingFlag    = 1
	writeStart     = 8
	writeEnd       = 16
	connStateSlots = (ConnStateSize - ConnStateHeaderSize) / 4
	// reuseDelay is the number of freed slots that keep their opaque, since their replies may be
	// unsent.
	reuseDelay = 64
)

// UnknownOffset is the result of OutputOffset if the system does not tell the offset.
const UnknownOffset = -1

// ConnState describes one connection in memory that the port keeper reads after a crash, because
// clients do not reliably fail their requests when a connection just closes. It records whether the
// keeper may write to the socket and, for the Go client, which pulls to answer. That client ignores
// a second reply, so the connection state may also list pulls that were answered.
//
// A nil ConnState records nothing. A ConnState is not safe for concurrent use.
type ConnState struct {
	memory  []byte
	release func()
	slots   map[int32]int
	free    []int // oldest first

	measured bool  // BeginWrite has asked for the output offset
	offset   int64 // at the end of the latest write, or UnknownOffset
}

// NewConnState returns a connection state over ConnStateSize zeroed bytes, marked as writing. Close calls release.
func NewConnState(memory []byte, release func()) *ConnState {
	memory[writingFlag] = 1
	return &ConnState{memory: memory, release: release, slots: map[int32]int{}}
}

// Add records a pull, unless the connection state is full.
func (s *ConnState) Add(opaque int32) {
	if s == nil {
		return
	}
	s.Remove(opaque)
	slot := len(s.slots) + len(s.free)
	if len(s.free) > reuseDelay {
		slot = s.free[0]
		s.free = slices.Delete(s.free, 0, 1)
	}
	if slot < connStateSlots {
		s.slots[opaque] = slot
		binary.NativeEndian.PutUint32(s.memory[ConnStateHeaderSize+4*slot:], uint32(opaque))
	}
}

// Remove records that a request was answered.
func (s *ConnState) Remove(opaque int32) {
	if s == nil {
		return
	}
	if slot, ok := s.slots[opaque]; ok {
		delete(s.slots, opaque)
		s.free = append(s.free, slot)
	}
}

// SetWriting records whether the socket's output may end in the middle of a frame.
func (s *ConnState) SetWriting(writing bool) {
	switch {
	case s == nil:
	case writing:
		s.memory[writingFlag] = 1
	default:
		s.memory[writingFlag] = 0
	}
}

// BeginWrite records that size bytes of whole frames follow the earlier writes, which must be
// complete. The first call uses measure to learn the socket's OutputOffset.
func (s *ConnState) BeginWrite(size int, measure func() int64) {
	if s == nil {
		return
	}
	if !s.measured {
		s.measured = true
		s.offset = measure()
	}
	if s.offset != UnknownOffset {
		binary.NativeEndian.PutUint64(s.memory[writeStart:], uint64(s.offset))
		s.offset += int64(size)
		binary.NativeEndian.PutUint64(s.memory[writeEnd:], uint64(s.offset))
	}
}

// Close records the end of the connection. The connection state must not be used afterwards.
func (s *ConnState) Close() {
	if s != nil {
		s.memory[closedFlag] = 1
		s.release()
	}
}

// ConnStateClosed reports whether the connection state in memory was closed.
func ConnStateClosed(memory []byte) bool { return memory[closedFlag] != 0 }

// ReadLedger returns the recorded pulls. ok is false if it is unsafe to write to the connection.
// offset is the socket's OutputOffset, which tells whether an interrupted write has split a frame.
func ReadLedger(memory []byte, offset int64) (opaques []int32, ok bool) {
	start := binary.NativeEndian.Uint64(memory[writeStart:])
	end := binary.NativeEndian.Uint64(memory[writeEnd:])
	matchesWrite := uint64(offset) == start || uint64(offset) == end
	atBoundary := offset > 0 && matchesWrite
	frameMayBeSplit := memory[writingFlag] != 0 && !atBoundary
	if ConnStateClosed(memory) || frameMayBeSplit {
		return nil, false
	}
	for slot := range slices.Chunk(memory[ConnStateHeaderSize:], 4) {
		if opaque := int32(binary.NativeEndian.Uint32(slot)); opaque != 0 {
			opaques = append(opaques, opaque)
		}
	}
	return opaques, true
}
