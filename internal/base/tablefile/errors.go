package tablefile

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/castor-mq/castor/internal/base/vfs"
)

var (
	// ErrDamaged matches every Damage.
	ErrDamaged = errors.New("damaged")
	// ErrInUse means that the file is locked.
	ErrInUse = errors.New("cannot open the metadata database: its file is in use by another process")
	// ErrClosed means that the File was closed, or could not be opened.
	ErrClosed = errors.New("cannot access the metadata database: its file was closed, or could not be opened")

	errPanic = errors.New("a page of the broker's or controller's metadata database cannot be read")
)

// Damage is the error for content that cannot be trusted.
type Damage struct{ Cause error }

func (d Damage) Error() string   { return "damaged: " + d.Cause.Error() }
func (d Damage) Unwrap() []error { return []error{ErrDamaged, d.Cause} }

// Damagedf returns a Damage. The text should name the field and its value. A File adds its path.
func Damagedf(format string, args ...any) error { return Damage{fmt.Errorf(format, args...)} }

// Guard runs f, which uses the mapped file at path. It turns a panic or a fault into a Damage.
func Guard(path string, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s: %w", path, Damagedf("%w: %v", errPanic, p))
		}
	}()
	return f()
}

// classify makes the error of a write match vfs.ErrSyncFailed or vfs.NoSpace, where those apply.
// bbolt returns the bare errno of fdatasync, and mere text if it cannot grow the file.
func classify(err error) error {
	if err == nil {
		return nil
	}
	_, bare := err.(syscall.Errno) //nolint:errorlint // A wrapped one is that of a write.
	switch {
	case bare, strings.Contains(err.Error(), "file sync error"):
		return fmt.Errorf("%w: %w", vfs.ErrSyncFailed, err)
	case !vfs.NoSpace(err) && strings.Contains(err.Error(), syscall.ENOSPC.Error()):
		return fmt.Errorf("cannot write the metadata database: %w: %w", vfs.ErrNoSpace, err)
	}
	return err
}
