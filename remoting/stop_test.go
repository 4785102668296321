package remoting

import (
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestStoppingServerSendsTheRepliesOfAnUnfinishedBurst(t *testing.T) {
	onBothLoops(t, func(t *testing.T, loop string) {
		parked, release := make(chan Ticket), make(chan struct{})
		srv, stop := startServer(t, ServerConfig{Loop: loop}, table(Route{Code: code.PopMessage,
			Serve: func(r *Request) error {
				parked <- r.Hold()
				<-release
				return nil
			}}))
		conn := check.Must(newClient(t, nil).Conn(t.Context(), srv.at()))
		answered := make(chan error, 1)
		conn.Go(code.PopMessage, nil, nil, func(_ *Reply, err error) { answered <- err })
		(<-parked).Reply(code.PollingTimeout, "", nil, nil)
		go stop()
		defer close(release)
		check.NoError(t, <-answered)
	})
}

// heldWriter is a transport whose writes wait for the test.
type heldWriter struct {
	*narrow
	entered, release chan struct{}
}

func (w heldWriter) trySend(p []byte) (int, error) {
	w.entered <- struct{}{}
	<-w.release
	return w.narrow.trySend(p)
}

func TestConnectionIsNotClosedUnderAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := heldWriter{newNarrow(1 << 20), make(chan struct{}), make(chan struct{})}
		c := connTo(handlerFunc(func(*Request) {}), w)
		go Ticket{Conn: c}.Reply(code.Success, "", nil, nil)
		<-w.entered
		go c.closeAfterFlush(t.Context())
		synctest.Wait()
		select {
		case <-w.closed:
			t.Error("the connection was closed before its reply was written")
		default:
		}
		close(w.release)
		<-w.closed
	})
}
