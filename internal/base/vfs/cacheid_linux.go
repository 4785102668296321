package vfs

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// mountID names one mounting of the file system of dir within this boot, or is empty.
func mountID(dir string) string {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return ""
	}
	// The folder of a file system in sysfs gets a new inode number each time that its device is mounted.
	// Unlike the id of a mount, that number stays the same when a container restarts.
	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err == nil {
		for _, kind := range []string{"ext4", "xfs"} {
			if unix.Stat(filepath.Join("/sys/fs", kind, filepath.Base(device)), &st) == nil {
				return fmt.Sprint(kind, " ", st.Ino)
			}
		}
	}
	// The ids of mounts are unique from Linux 6.8 on. Before that they were reused.
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID_UNIQUE, &x) != nil || x.Mask&unix.STATX_MNT_ID_UNIQUE == 0 {
		return ""
	}
	return fmt.Sprint("mount ", x.Mnt_id)
}
