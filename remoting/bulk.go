package remoting

import (
	"encoding/binary"
	"sync/atomic"
)

// While producers share a poller's round with consumers (see turnSize), a frame that needs several turns
// is read in pieces and copied once more. So the connections whose frames one read can take wait
// in a queue, and each round reads a few of their frames whole. Producers with many small sends in
// flight wait there too, because together they would store more in a round than a consumer can take.

const (
	// A round takes readChunk bytes from the queue, or more if that would last over bulkRounds rounds.
	bulkRounds = 32
	// bulkReplies is how many times a round may send highWater bytes of replies while frames wait.
	bulkReplies = 4
)

// bulkQueue orders the large frames of one poller. A place in it is a count of bytes, so a connection
// that ends leaves nothing behind. Only the poller uses head and tail.
type bulkQueue struct {
	head, tail int64        // Invariant: head <= tail.
	replies    atomic.Int64 // It is what this round has left of bulkReplies.
}

// join returns the place of a frame, which is positive.
func (q *bulkQueue) join(size int) (place int64) {
	place = q.tail + 1
	q.tail += int64(size)
	return place
}

func (q *bulkQueue) isDue(place int64) bool { return place <= q.head+readChunk }

func (q *bulkQueue) endRound() {
	q.head = min(q.tail, q.head+max(readChunk, (q.tail-q.head)/bulkRounds))
	if q.head < q.tail {
		q.replies.Store(bulkReplies)
	} else {
		q.replies.Store(0)
	}
}

// bulkTurn returns how many bytes to read in place of a turn. With 0 the connection waits for a later round.
func (p *polled) bulkTurn(turn int) int {
	c := p.conn
	bell := c.bell()
	last := int(c.lastSend.Load())
	isPipelined := last > 0 && 2*last <= min(p.lastRead, minTurn)
	takesPart := isPipelined || isBulk(last)
	if bell == nil || !takesPart || c.incomplete() || c.member.Load() {
		p.place = 0
		return turn
	}
	if p.place == 0 {
		p.nextFrame = 2 * p.lastRead // A consumer's next pulls often miss the following round.
		if !isPipelined {
			p.nextFrame = peekFrameSize(p.fd)
		}
		if !isPipelined && !isBulk(p.nextFrame) {
			return turn
		}
		if nowMs()-c.active.Load() > sharedMs { // A sender that pauses is a light one.
			return max(turn, p.nextFrame)
		}
		p.place = bell.bulk.join(p.nextFrame)
	}
	if !bell.bulk.isDue(p.place) {
		bell.ring(bell.turns.Load(), nowMs())
		return 0
	}
	p.place = 0
	if isPipelined {
		return turn
	}
	return p.nextFrame
}

func isBulk(frameSize int) bool { return 2*minTurn < frameSize && frameSize <= readChunk }

// peekFrameSize returns the size of the frame at the start of a socket's input, or 0.
func peekFrameSize(fd int) int {
	var length [4]byte
	if peekSocket(fd, length[:]) < len(length) {
		return 0
	}
	return len(length) + int(binary.BigEndian.Uint32(length[:]))
}

// staysOnPoller reports whether a consumer is served further in this round. A poller with waiting frames
// is never idle, so a consumer that it left to a worker would fall behind their senders.
func (c *Conn) staysOnPoller() bool {
	bell := c.bell()
	return bell != nil && bell.bulk.replies.Add(-1) >= 0
}
