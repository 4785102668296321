package vfs_test

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestPrivateWritesNothingIntoARemnantThatItCannotRemove(t *testing.T) {
	t.Chdir(t.TempDir())
	const remnant = "secret" + vfs.TempSuffix
	check.NoError(t, errors.Join(os.WriteFile(remnant, nil, 0o600), os.Chmod(remnant, 0o666), os.Chmod(".", 0o555)))
	defer func() { check.NoError(t, os.Chmod(".", 0o755)) }()
	result := make(chan error)
	go func() {
		runtime.LockOSThread()   // The thread ends with the goroutine, and so does its user.
		_ = unix.Setfsuid(65534) // Root could remove the remnant. For other users, this has no effect.
		result <- vfs.Private{}.WriteFileAtomic("secret", []byte("password"))
	}()
	check.Equal(t, "it names the remnant", errors.Is(<-result, fs.ErrExist), true)
	check.Equal(t, "the remnant", string(check.Must(os.ReadFile(remnant))), "")
}
