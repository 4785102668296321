package portkeeper

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// isResetBy reports whether a served connection to s ends with a reset after an action.
func (s *stub) isResetBy(t *testing.T, action func()) bool {
	_, err := s.readToEnd(t, "GO", code.V4_9_4, action)
	return errors.Is(err, unix.ECONNRESET)
}

// readToEnd returns what a client reads after a send and an action.
func (s *stub) readToEnd(t *testing.T, language string, version code.Version, action func()) ([]byte, error) {
	nc := check.Must(net.Dial("tcp", s.Addr))
	defer func() { _ = nc.Close() }()
	check.NoError(t, nc.SetDeadline(time.Now().Add(testTimeout)))
	if s.TLSMode == remoting.TLSEnforcing {
		nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
	}
	check.Must(nc.Write(frame(fmt.Sprintf(`{"code":10,"language":%q,"version":%d,"opaque":1}`, language, version))))
	check.Must(nc.Read(make([]byte, 1)))
	action()
	return io.ReadAll(nc)
}

// After an orderly end, Java clients before 5.3 wait for the timeouts of their pulls.
func TestOnlyACrashResetsConnections(t *testing.T) {
	t.Parallel()
	for _, signal := range []unix.Signal{unix.SIGKILL, unix.SIGTERM} {
		t.Run("TLS, "+signal.String(), func(t *testing.T) {
			first, _ := startProtected(t, 2*testTimeout)
			check.Equal(t, "reset", first.isResetBy(t, func() { first.end(signal) }), signal == unix.SIGKILL)
		})
		t.Run("relayed TLS, "+signal.String(), func(t *testing.T) {
			first, replica := startProtected(t, 2*testTimeout)
			first.end(unix.SIGKILL)
			check.Equal(t, "reset", first.isResetBy(t, func() { replica.end(signal) }), signal == unix.SIGKILL)
		})
		t.Run("plain without a keeper, "+signal.String(), func(t *testing.T) {
			alone := start(t, stub{Name: "alone"})
			check.Equal(t, "reset", alone.isResetBy(t, func() { alone.end(signal) }), signal == unix.SIGKILL)
		})
	}
}

// A load balancer passes no reset on.
func TestOlderJavaClientGetsAnEmptyFrameAtAStop(t *testing.T) {
	stopping, _ := startProtected(t, 2*testTimeout)
	rest, err := stopping.readToEnd(t, "JAVA", code.V4_9_4, func() { stopping.end(unix.SIGTERM) })
	check.Equal(t, "an empty frame at a stop", err == nil && bytes.HasSuffix(rest, make([]byte, 4)), true)
}

func TestJavaClientGetsAnInvalidRecordAfterACrash(t *testing.T) {
	crashing, _ := startProtected(t, 2*testTimeout)
	_, err := crashing.readToEnd(t, "JAVA", code.V5_5_0, func() {
		// The files of a message arrive before its text, so only a second connection state shows that the first
		// is whole.
		_, _ = crashing.readToEnd(t, "JAVA", code.V4_9_4, func() {
			check.Eventually(t, "the keeper has the ledgers", func() bool { return keeperConnStates(crashing) == 2 })
			crashing.end(unix.SIGKILL)
		})
	})
	check.Equal(t, fmt.Sprint("an invalid record: ", err), errors.As(err, new(tls.RecordHeaderError)), true)
}
