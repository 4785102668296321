package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// place says where a folder lies. It names no device, because a disk may be replaced.
type place struct {
	// Mounts has the mount points above the folder, from the nearest one up to the root.
	Mounts []string `json:"mounts"`
	// Source is set in a container. It is the folder that the nearest mount shows, as a path within
	// the file system of that folder.
	Source string `json:"source,omitempty"`
}

func (p place) disk() string { return p.Mounts[0] }

// isSystems reports whether the disk is the root, or one for temporary files.
func (p place) isSystems() bool {
	return slices.Contains([]string{"/", "/tmp", "/dev/shm", vfs.Resolve(os.TempDir())}, p.disk())
}

// isMissing reports whether the disk of a noted place is absent. It takes the present places of the
// folder and of the noted mount point.
func (p place) isMissing(folder, mountPoint place) bool {
	if mountPoint.disk() != p.disk() {
		return slices.Contains(p.Mounts[1:], folder.disk())
	}
	// A container has its volume in any case. Without the host's disk, the volume shows a folder of
	// the file system below that disk, whose path there begins with the host's mount point.
	return folder.disk() == p.disk() && p.Source != "" && len(folder.Source) > len(p.Source) &&
		strings.HasSuffix(folder.Source, strings.TrimSuffix(p.Source, "/"))
}

// locate returns the place of a path, which need not exist. It compares devices, so it passes over
// the mounts with which systemd binds a folder to itself, whether or not that has its disk.
func locate(path string) (p place) {
	var below *syscall.Stat_t
	belowPath := ""
	for dir := vfs.Resolve(path); ; dir = filepath.Dir(dir) {
		if st := new(syscall.Stat_t); syscall.Stat(dir, st) == nil {
			if below != nil && below.Dev != st.Dev {
				p.Mounts = append(p.Mounts, belowPath)
			}
			below = st
			belowPath = dir
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	p.Mounts = append(p.Mounts, "/")
	if inContainer() {
		table, _ := os.ReadFile("/proc/self/mountinfo") // Without it, the source is unknown.
		p.Source = sourceOf(string(table), p.disk())
	}
	return p
}

// inContainer looks for the marks of Docker and Podman.
func inContainer() bool {
	return slices.ContainsFunc([]string{"/.dockerenv", "/run/.containerenv"}, func(mark string) bool {
		_, err := os.Stat(mark)
		return err == nil
	})
}

// sourceOf returns the root of the topmost mount at a mount point. See proc_pid_mountinfo(5).
func sourceOf(table, mountPoint string) (source string) {
	escaped := strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(mountPoint)
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) > 4 && fields[4] == escaped {
			source = fields[3]
		}
	}
	return source
}

// checkOwner fails for a folder of another user than this one or root, as /var/tmp may have.
func checkOwner(folder string) error {
	var st syscall.Stat_t
	if err := syscall.Lstat(folder, &st); err != nil {
		return fmt.Errorf("%s: %w", folder, err)
	}
	if st.Uid != 0 && int(st.Uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user", folder)
	}
	return nil
}
