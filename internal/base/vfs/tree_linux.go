package vfs

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// syncFileSystem calls syncfs where that equals an fsync of every file: on the common local file
// systems, and since Linux 5.8, which reports writeback errors.
func syncFileSystem(fd int) error {
	var system unix.Utsname
	if err := errors.Join(unix.Uname(&system), requireExt4OrXFS(fd)); err != nil {
		return err
	}
	var major, minor int
	_, err := fmt.Sscanf(unix.ByteSliceToString(system.Release[:]), "%d.%d", &major, &minor)
	earlyVersion5 := major == 5 && minor < 8
	if err != nil || major < 5 || earlyVersion5 {
		return errors.ErrUnsupported
	}
	return unix.Syncfs(fd)
}

// requireExt4OrXFS fails for a file on any other file system.
func requireExt4OrXFS(fd int) error {
	var st unix.Statfs_t
	if err := unix.Fstatfs(fd, &st); err != nil {
		return err
	}
	if st.Type != unix.EXT4_SUPER_MAGIC && st.Type != unix.XFS_SUPER_MAGIC {
		return errors.ErrUnsupported
	}
	return nil
}
