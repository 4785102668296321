package chaos

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// namespaceAttributes give a child user and mount namespaces, in which it may mount file systems.
func namespaceAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Pdeathsig:   syscall.SIGKILL,
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
	}
}

func mountTmpfs(dir string, sizeBytes int) error {
	const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	return unix.Mount("castor", dir, "tmpfs", flags, fmt.Sprintf("size=%d,mode=0755", sizeBytes))
}

// lowerLimit sets a soft resource limit of a process and returns a function that restores it.
func lowerLimit(pid, resource int, limit uint64) (repairFunc, error) {
	var before unix.Rlimit
	if err := unix.Prlimit(pid, resource, nil, &before); err != nil {
		return noRepair, err
	}
	restore := func() error {
		if err := unix.Prlimit(pid, resource, &before, nil); !errors.Is(err, unix.ESRCH) {
			return err
		}
		return nil // The other fault of a pair has ended the process.
	}
	return restore, unix.Prlimit(pid, resource, &unix.Rlimit{Cur: limit, Max: before.Max}, nil)
}
