package vfs

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// CacheID names the page cache of the file systems that hold dirs. Unsynced writes are lost when the
// machine restarts, and also when a volume fails and is mounted again, so the name changes with
// either. It is empty if the system does not tell. Folders that do not exist are left out.
func CacheID(fsys FS, dirs []string) string {
	boot, err := fsys.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	var mounts []string
	for _, dir := range dirs {
		info, err := fsys.Stat(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return ""
		}
		var mount string
		if losses, inMemory := info.Sys().(cacheLosses); inMemory {
			mount = fmt.Sprint(losses)
		} else {
			mount = mountID(dir)
		}
		if mount == "" {
			return ""
		}
		mounts = append(mounts, mount)
	}
	slices.Sort(mounts)
	sum := sha256.Sum256(fmt.Append(nil, slices.Compact(mounts)))
	return fmt.Sprintf("%s/%x", bytes.TrimSpace(boot), sum[:8])
}

// cacheLosses counts the crashes in which a Mem could lose unsynced writes. Its Stat returns it as Sys.
type cacheLosses int
