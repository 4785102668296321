package listener

import (
	"encoding/binary"
	"math"
)

// The parts of HTTP/2 and gRPC framing that the meter reads.
const (
	prefaceSize       = 24
	frameHeaderSize   = 9
	frameData         = 0
	frameReset        = 3
	flagEndStream     = 1
	flagPadded        = 8
	messageHeaderSize = 5
	// entrySize is charged for tracking one message.
	entrySize = 64
)

// meter follows a client's byte stream and counts the bytes of incomplete gRPC messages. grpc-go
// buffers those with a limit per stream only.
type meter struct {
	started bool
	skip    int // Bytes to pass over after data.
	data    int // Bytes that remain of the current DATA frame.
	padded  bool
	head    [frameHeaderSize]byte
	headLen int

	messages map[uint32]partialMessage // By stream.
	total    int64
}

type partialMessage struct {
	received int64 // Including the header.
	length   uint32
}

// scan consumes the next bytes of the connection and returns the current count.
func (m *meter) scan(p []byte) int64 {
	if !m.started {
		m.started = true
		m.skip = prefaceSize
		m.messages = map[uint32]partialMessage{}
	}
	for n := 0; len(p) > 0; p = p[n:] {
		switch {
		case m.data > 0 && m.padded:
			n = 1
			m.skip = min(int(p[0]), m.data-1)
			m.data = m.data - 1 - m.skip
			m.padded = false
			m.addData(nil)
		case m.data > 0:
			n = min(m.data, len(p))
			m.data -= n
			m.addData(p[:n])
		case m.skip > 0:
			n = min(m.skip, len(p))
			m.skip -= n
		default:
			n = copy(m.head[m.headLen:], p)
			m.headLen = (m.headLen + n) % frameHeaderSize
			if m.headLen == 0 {
				m.beginFrame()
			}
		}
	}
	return m.total + entrySize*int64(len(m.messages))
}

func (m *meter) stream() uint32 { return binary.BigEndian.Uint32(m.head[5:]) & math.MaxInt32 }

func (m *meter) beginFrame() {
	length := int(binary.BigEndian.Uint32(m.head[:]) >> 8)
	switch m.head[3] {
	case frameData:
		m.data = length
		m.padded = m.head[4]&flagPadded != 0
		m.addData(nil)
	case frameReset:
		m.skip = length
		m.store(partialMessage{})
	default:
		m.skip = length
	}
}

func (m *meter) addData(p []byte) {
	msg := m.messages[m.stream()]
	for n := int64(0); len(p) > 0; p = p[n:] {
		if msg.received < messageHeaderSize { // The length shifts the leading flag byte out.
			n = 1
			msg.length = msg.length<<8 | uint32(p[0])
		} else {
			n = min(int64(len(p)), messageHeaderSize+int64(msg.length)-msg.received)
		}
		msg.received += n
		if msg.received == messageHeaderSize+int64(msg.length) {
			msg = partialMessage{}
		}
	}
	if m.data == 0 && m.head[4]&flagEndStream != 0 {
		msg = partialMessage{}
	}
	m.store(msg)
}

func (m *meter) store(msg partialMessage) {
	id := m.stream()
	m.total += msg.received - m.messages[id].received
	if msg.received == 0 {
		delete(m.messages, id)
	} else {
		m.messages[id] = msg
	}
}
