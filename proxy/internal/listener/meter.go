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
	frameHeaders      = 1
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

	// messages has an entry for each stream on which the client may send more.
	messages map[uint32]partialMessage
	opened   uint32 // It is the highest stream so far.
	total    int64

	output     [frameHeaderSize]byte // It has the header of the server's present frame.
	outputLen  int
	outputSkip int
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
	return m.total
}

// scanOutput consumes the next bytes that the server sends, and returns the current count. grpc-go drops
// what it has of a call that it has ended, and all that follows.
func (m *meter) scanOutput(p []byte) int64 {
	for n := 0; len(p) > 0; p = p[n:] {
		if m.outputSkip > 0 {
			n = min(m.outputSkip, len(p))
			m.outputSkip -= n
			continue
		}
		n = copy(m.output[m.outputLen:], p)
		m.outputLen = (m.outputLen + n) % frameHeaderSize
		if m.outputLen > 0 {
			continue
		}
		m.outputSkip = int(binary.BigEndian.Uint32(m.output[:]) >> 8)
		isTrailer := m.output[3] == frameHeaders && m.output[4]&flagEndStream != 0
		if isTrailer || m.output[3] == frameReset {
			m.end(streamOf(&m.output))
		}
	}
	return m.total
}

func streamOf(head *[frameHeaderSize]byte) uint32 {
	return binary.BigEndian.Uint32(head[5:]) & math.MaxInt32
}

func (m *meter) beginFrame() {
	length := int(binary.BigEndian.Uint32(m.head[:]) >> 8)
	switch m.head[3] {
	case frameData:
		m.data = length
		m.padded = m.head[4]&flagPadded != 0
		m.addData(nil)
	case frameReset:
		m.skip = length
		m.end(streamOf(&m.head))
	case frameHeaders:
		m.skip = length
		if id := streamOf(&m.head); id > m.opened {
			m.opened = id
			m.messages[id] = partialMessage{}
		}
	default:
		m.skip = length
	}
}

func (m *meter) addData(p []byte) {
	id := streamOf(&m.head)
	msg, open := m.messages[id]
	if !open {
		return
	}
	before := msg.size()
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
	m.messages[id] = msg
	m.total += msg.size() - before
	if m.data == 0 && m.head[4]&flagEndStream != 0 {
		m.end(id)
	}
}

func (m *meter) end(stream uint32) {
	m.total -= m.messages[stream].size()
	delete(m.messages, stream)
}

func (p partialMessage) size() int64 {
	if p.received == 0 {
		return 0
	}
	return p.received + entrySize
}
