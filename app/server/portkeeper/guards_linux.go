package portkeeper

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/remoting"
)

const (
	sweepInterval = time.Second
	// unreadWait and maxUnread limit the reading of requests that a dead broker left in a socket.
	unreadWait = 100 * time.Millisecond
	maxUnread  = 1 << 20
)

// guards holds the connections that the keeper must end if the broker dies; see handoff.ConnState.
type guards struct {
	mu  sync.Mutex
	all []*message // each holds a socket and a connection state
}

// add takes the files of m.
func (g *guards) add(m *message) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(m.files) == 2 {
		g.all = append(g.all, &message{files: m.files})
		m.files = nil
	}
}

// sweep releases the connections that the broker has closed, until ctx ends.
func (g *guards) sweep(ctx context.Context) {
	head := make([]byte, handoff.ConnStateHeaderSize)
	for clock.Pause(ctx, sweepInterval) {
		g.mu.Lock()
		g.all = slices.DeleteFunc(g.all, func(m *message) bool {
			if _, err := m.files[1].ReadAt(head, 0); err == nil && !handoff.ConnStateClosed(head) {
				return false
			}
			m.close()
			return true
		})
		g.mu.Unlock()
	}
}

// failRequests fails the outstanding requests of all connections. The broker must be gone.
func (g *guards) failRequests() {
	g.mu.Lock()
	defer g.mu.Unlock()
	var work sync.WaitGroup
	for _, m := range g.all {
		work.Go(func() { failGuarded(m) })
	}
	work.Wait()
	g.all = nil
}

func failGuarded(m *message) {
	defer m.close()
	memory := make([]byte, handoff.ConnStateSize)
	_, err := m.files[1].ReadAt(memory, 0)
	opaques, ok := handoff.ReadLedger(memory, handoff.OutputOffset(m.files[0]))
	if err != nil || !ok {
		return
	}
	c, err := m.conn()
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }()
	_ = c.SetLinger(-1)    // The broker has asked for a reset, which would drop the following replies.
	if len(opaques) == 0 { // Only the connection states of Java clients list no pulls.
		makeClientClose(c.TCPConn)
		return
	}
	_ = c.SetReadDeadline(time.Now().Add(unreadWait))
	unread, _ := io.ReadAll(io.LimitReader(c, maxUnread))
	failPolls(c.TCPConn, append(opaques, unreadPulls(unread)...))
}

// goPullHeader matches the start of a pull's header, as the Go client encodes it.
var goPullHeader = regexp.MustCompile(`\{"code":11,"language":"GO","version":\d+,"opaque":(-?\d+),`)

// unreadPulls returns the opaques of the pulls that a dead broker left in a socket. The Go client
// sends a frame in several writes, so the input can begin in the middle of one.
func unreadPulls(unread []byte) (opaques []int32) {
	aligned := false
	_, _ = eachFrame(unread, func(*remoting.Command, []byte) { aligned = true })
	if aligned {
		return pollsIn(unread)
	}
	for _, match := range goPullHeader.FindAllSubmatch(unread, -1) {
		if opaque, err := strconv.ParseInt(string(match[1]), 10, 32); err == nil {
			opaques = append(opaques, int32(opaque))
		}
	}
	return opaques
}
