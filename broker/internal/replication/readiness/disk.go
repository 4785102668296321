package readiness

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	// probeAfter is how long a replica lacks a working master before it tests its disk, and the time
	// between two tests. A healthy replica writes nothing.
	probeAfter = time.Second
	// probeLimit is how long a test may take.
	probeLimit = time.Second
)

var errDiskHangs = errors.New("its disk hangs")

// probeDiskLocked tests the disk of a troubled replica. One whose write of a small file hangs, such as
// that of a new epoch, looks as if its links had failed.
func (m *Monitor) probeDiskLocked(now time.Time) {
	troubled := m.judge.troubledSince
	if m.deps.WriteDisk == nil || troubled.IsZero() || now.Sub(troubled) < probeAfter ||
		!m.probe.begin(probeAfter, now) {
		return
	}
	go func() { // A shutdown must not wait for a disk that hangs.
		m.deps.WriteDisk()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.probe.pending = false
	}()
}

// blameDiskLocked returns errDiskHangs in place of a trouble that it explains.
func (m *Monitor) blameDiskLocked(trouble error) error {
	if trouble != nil && m.probe.pending && time.Since(m.probe.asked) >= probeLimit {
		return errDiskHangs
	}
	return trouble
}

// WriteIn returns a Deps.WriteDisk that writes and removes a file in a folder.
func WriteIn(fsys vfs.FS, dir string) func() {
	path := filepath.Join(dir, "castor.probe")
	return func() {
		_ = fsys.WriteFileAtomic(path, nil) // The store reports a disk that fails.
		_ = fsys.Remove(path)
	}
}
