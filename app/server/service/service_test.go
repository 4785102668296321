package service

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"unicode/utf8"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func listen(t *testing.T) *Listener {
	l := check.Must(Listen(func() {}))
	t.Setenv(SocketVariable, l.Name)
	t.Cleanup(func() { started.Store(false) })
	return l
}

func isMistake(err error) bool {
	exit, ok := errors.AsType[*cli.Exit](Ended(fmt.Errorf("start: %w", err)))
	return ok && exit.Code == MistakeCode
}

func TestOnlyALastingFailureOfTheStartIsAMistake(t *testing.T) {
	defer listen(t).Close()
	denied := &os.PathError{Op: "open", Err: syscall.EACCES}
	for _, err := range []error{denied, syscall.EADDRINUSE, syscall.EROFS, errors.New("unknown setting")} {
		check.Equal(t, err.Error(), isMistake(err), true)
	}
	for _, err := range []error{
		&net.OpError{Op: "listen", Err: syscall.EADDRNOTAVAIL}, &net.DNSError{IsNotFound: true}, syscall.EIO,
		syscall.ENOSPC, syscall.EMFILE, vfs.ErrLocked, context.DeadlineExceeded,
	} {
		check.Equal(t, err.Error(), isMistake(err), false)
	}
	Started()
	check.Equal(t, "after the start", isMistake(denied), false)
}

func TestAStatusIsOneShortLine(t *testing.T) {
	l := listen(t)
	SetStatus("an earlier one")
	SetStatus("a\nREADY=1" + strings.Repeat("好", maxMessageBytes))
	status := l.Close()
	check.Equal(t, "its beginning", strings.HasPrefix(status, "a; READY=1好"), true)
	check.Equal(t, "short and valid", len(status) <= maxStatusBytes && utf8.ValidString(status), true)
}
