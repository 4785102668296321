package remoting

import (
	"math"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestLargeFramesAreReadWholeAndInTurn(t *testing.T) {
	const senders, size = 12, readChunk / 4
	shared := &bell{fd: -1}
	served := make([]int, senders+1)
	var sockets []*polled
	for i := range served {
		frame := sized(code.SendMessageV2, 1, flagOneway, size)
		if i == senders {
			frame = sized(code.SendMessageV2, 1, flagOneway, 10)
		}
		pair := check.Must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0))
		t.Cleanup(func() { _, _ = unix.Close(pair[0]), unix.Close(pair[1]) })
		check.NoError(t, unix.SetsockoptInt(pair[1], unix.SOL_SOCKET, unix.SO_SNDBUF, 2*size))
		c := budgeted(func(*Request) error {
			served[i]++
			_, err := unix.Write(pair[1], frame)
			return err
		})
		p := &polled{fd: pair[0], conn: c}
		c.tr, c.bells = p, bells{shared}
		c.pulledUntil.Store(math.MaxInt64)
		check.NoError(t, c.onData(frame))
		sockets = append(sockets, p)
	}
	clear(served)
	const rounds = 30
	for range rounds {
		shared.rung.Store(false)
		for _, p := range sockets {
			p.conn.active.Store(nowMs() + 3_600_000) // No sender pauses.
			p.conn.lastSend.Store(size)              // The small frames follow large ones.
			p.onReadable()
			check.Equal(t, "a frame is read in part", p.conn.incomplete(), false)
		}
		shared.bulk.endRound()
	}
	for _, n := range served[:senders] {
		check.Equal(t, "large frames of one sender", n, rounds*4/senders)
	}
	check.Equal(t, "small frames", served[senders], rounds)
	waits := func(p *polled) bool { return p.bulkTurn(minTurn) == 0 }
	p := sockets[0]
	p.place = 0
	p.conn.active.Store(nowMs() - 2*sharedMs)
	check.Equal(t, "a light sender waits", waits(p), false)
	p.conn.active.Store(nowMs() + 3_600_000)
	check.Equal(t, "a heavy one waits", waits(p), true)
	p.read(smallBytes)
	check.Equal(t, "the rest of a frame waits", waits(p), false)
	check.Equal(t, "allocations", testing.AllocsPerRun(9, func() { peekFrameSize(p.fd) }), 0)
	consumer := sockets[senders].conn
	for i := range bulkReplies + 1 {
		check.Equal(t, "a consumer stays on the poller", consumer.staysOnPoller(), i < bulkReplies)
	}
	for range senders { // The senders are gone.
		shared.bulk.endRound()
	}
	check.Equal(t, "it stays while no frame waits", consumer.staysOnPoller(), false)
	check.Equal(t, "a new frame is due", shared.bulk.isDue(shared.bulk.join(size)), true)
}

func TestPipeliningProducersShareARoundWithAConsumer(t *testing.T) {
	const producers, frame = 64, 1500
	turnsInARound := func(inFlight int) (turns int) {
		shared := &bell{fd: -1}
		for range producers {
			c := budgeted(nil)
			p := &polled{conn: c, lastRead: inFlight * frame}
			c.tr, c.bells = p, bells{shared}
			c.active.Store(nowMs() + 3_600_000)
			c.lastSend.Store(frame)
			if p.bulkTurn(minTurn) > 0 {
				turns++
			}
		}
		return turns
	}
	check.Equal(t, "with one send in flight", turnsInARound(1), producers)
	check.Equal(t, "with eight", turnsInARound(8), 11)
}
