package portkeeper

import (
	"crypto/tls"
	"errors"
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
	nc := check.Must(net.Dial("tcp", s.Addr))
	defer func() { _ = nc.Close() }()
	check.NoError(t, nc.SetDeadline(time.Now().Add(testTimeout)))
	if s.TLSMode == remoting.TLSEnforcing {
		nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
	}
	check.Must(nc.Write(remoting.AppendCommand(nil, &remoting.Command{Code: int32(code.SendMessage)}, nil, nil)))
	check.Must(nc.Read(make([]byte, 1)))
	action()
	_, err := io.ReadAll(nc)
	return errors.Is(err, unix.ECONNRESET)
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
