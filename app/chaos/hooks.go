package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// These environment variables name the control files of a server that castor chaos has started.
const (
	diskVariable  = "CASTOR_CHAOS_DISK"  // The file holds a diskMode.
	clockVariable = "CASTOR_CHAOS_CLOCK" // The file holds the offset of the wall clock.
)

const (
	pollInterval  = 10 * time.Millisecond
	slowDiskDelay = 20 * time.Millisecond
)

// diskMode is the behaviour of a broker's disk.
type diskMode string

const (
	diskHealthy diskMode = ""
	diskSlow    diskMode = "slow"   // Writes and syncs take slowDiskDelay longer.
	diskHung    diskMode = "hung"   // They block until the mode changes.
	diskBroken  diskMode = "broken" // They fail.
	// One sync of a ConsumeQueue file fails. The broker then resets its control file to healthy.
	diskQueueSync diskMode = "queue-sync"
)

// watchControl passes the content of a control file to apply, for the life of the process.
func watchControl(path string, apply func(text string)) {
	read := func() {
		if text, err := os.ReadFile(path); err == nil {
			apply(string(text))
		}
	}
	read()
	go func() {
		for {
			time.Sleep(pollInterval)
			read()
		}
	}()
}

func writeControl(path, text string) error {
	return errors.Join(os.WriteFile(path+".next", []byte(text), 0o600), os.Rename(path+".next", path))
}

// Disk returns fsys, with injected faults if castor chaos has started this process.
func Disk(fsys vfs.FS) vfs.FS {
	d := &faultyDisk{control: os.Getenv(diskVariable)}
	if d.control == "" {
		return fsys
	}
	watchControl(d.control, func(text string) { d.mode.Store(diskMode(text)) })
	return vfs.Faulty(fsys, d.hook)
}

type faultyDisk struct {
	control string
	mode    atomic.Value // Holds a diskMode.

	mu sync.Mutex
	// The write that the failed sync will lose.
	lostPath             string
	lostOffset, lostSize int64
	syncFailed           bool
}

func (d *faultyDisk) hook(op vfs.Op, path string, offset, size int64) error {
	writesOrSyncs := op == vfs.OpWriteAt || op == vfs.OpSyncData
	if !writesOrSyncs || onNeighbourDisk(path) {
		return nil
	}
	switch d.mode.Load() {
	case diskSlow:
		time.Sleep(slowDiskDelay)
	case diskHung:
		for d.mode.Load() == diskHung {
			time.Sleep(pollInterval)
		}
	case diskBroken:
		return syscall.EIO
	case diskQueueSync:
		if strings.HasSuffix(filepath.Dir(path), filepath.Join("consumequeue", loadTopic, "0")) {
			return d.failWriteback(op, path, offset, size)
		}
	}
	return nil
}

// failWriteback imitates a writeback error on Linux: a write is lost, one sync reports the error,
// and later syncs succeed.
func (d *faultyDisk) failWriteback(op vfs.Op, path string, offset, size int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if op == vfs.OpWriteAt && d.lostPath == "" {
		d.lostPath = path
		d.lostOffset = offset
		d.lostSize = size
	}
	if op != vfs.OpSyncData || path != d.lostPath || d.syncFailed {
		return nil
	}
	d.syncFailed = true
	return errors.Join(syscall.EIO,
		overwrite(path, d.lostOffset, make([]byte, d.lostSize)),
		writeControl(d.control, string(diskHealthy)))
}

func overwrite(path string, offset int64, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Close())
}

// Clock returns the machine's clock, with injected steps if castor chaos has started this process.
func Clock() clock.Clock {
	control := os.Getenv(clockVariable)
	if control == "" {
		return clock.Real{}
	}
	c := &steppedClock{}
	watchControl(control, func(text string) {
		if offset, err := time.ParseDuration(text); err == nil {
			c.offset.Store(int64(offset))
		}
	})
	return c
}

// steppedClock shifts the wall clock. As with settimeofday, timers and monotonic time do not move.
type steppedClock struct {
	clock.Real
	offset atomic.Int64
}

// Now returns the shifted time with the true monotonic reading.
func (c *steppedClock) Now() time.Time {
	// Time.Add moves both readings, and package time has no way to move only one.
	// TestClockStepLeavesMonotonicTime fails if the layout of time.Time changes.
	type layout struct {
		_         uint64
		monotonic int64
	}
	now := time.Now()
	shifted := now.Add(time.Duration(c.offset.Load()))
	(*layout)(unsafe.Pointer(&shifted)).monotonic = (*layout)(unsafe.Pointer(&now)).monotonic
	return shifted
}

// NowMs returns the shifted time in milliseconds since 1970.
func (c *steppedClock) NowMs() int64 { return c.Now().UnixMilli() }
