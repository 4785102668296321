// Package service tells a service manager how a server is doing, in the protocol of systemd's
// Type=notify. castor server is such a manager for its parts. Without a manager, nothing is sent.
//
// A server that fails before it has started exits with MistakeCode, unless the cause is known to pass
// by itself. castor server then ends too, so that whoever has started it learns the cause. The units
// still try again after a pause, because a late disk or port looks like a wrong setting.
package service

import (
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	// MistakeCode is EX_CONFIG of sysexits.h. The units pause after it.
	MistakeCode = 78
	// SocketVariable holds the name of the manager's socket.
	SocketVariable = "NOTIFY_SOCKET"

	statusPrefix = "STATUS="
	// maxStatusBytes keeps a notification below maxMessageBytes, above which systemd drops it.
	maxStatusBytes  = 2000
	maxMessageBytes = 4096
)

// started is set once this process has called Started.
var started atomic.Bool

// Managed reports whether a manager listens.
func Managed() bool { return os.Getenv(SocketVariable) != "" }

// Started says that the server has opened its data and its ports.
func Started() {
	started.Store(true)
	notify(daemon.SdNotifyReady)
}

// SetStatus gives the manager the line that systemctl status shows.
func SetStatus(text string) {
	text = printable.Text(strings.ReplaceAll(text, "\n", "; "))
	notify(statusPrefix + strings.ToValidUTF8(text[:min(len(text), maxStatusBytes)], ""))
}

// notify ignores a failure, because a server must outlive its manager's socket.
func notify(state string) { _, _ = daemon.SdNotify(false, state) }

// Ended tells the manager of the error with which a server ends, and adds the exit code to it.
func Ended(err error) error {
	if err == nil || !Managed() {
		return err
	}
	SetStatus(err.Error())
	if started.Load() || Passes(err) {
		return err
	}
	return &cli.Exit{Code: MistakeCode, Err: err}
}

// Passes reports whether the cause of an error can end without an operator. The network may not be
// up yet, a disk may return, and a tool or a dying process may hold the store.
func Passes(err error) bool {
	causes := []error{
		syscall.EADDRNOTAVAIL, syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.ECONNREFUSED, syscall.ECONNRESET,
		syscall.EIO, vfs.ErrLocked,
	}
	_, isLookup := errors.AsType[*net.DNSError](err)
	var slow interface{ Timeout() bool }
	isTimeout := errors.As(err, &slow) && slow.Timeout()
	isListed := slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
	return isListed || isLookup || isTimeout || vfs.Scarce(err)
}
