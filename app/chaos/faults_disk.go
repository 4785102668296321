package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
)

func (p *process) setDisk(mode diskMode) error { return writeControl(p.path("disk"), string(mode)) }

// degradeDisk sets the mode of a broker's disk. A broker exits some time after its disk fails or
// hangs, so the repair restarts it, unless its container does.
func degradeDisk(target selector, mode diskMode) injectFunc {
	return apply(target, diskIn(mode), func(p *process) error {
		if err := p.setDisk(diskHealthy); err != nil || mode == diskSlow || p.neighbour != nil {
			return err
		}
		return p.restart()
	})
}

// failQueueSync fails a broker's next periodic sync of a ConsumeQueue, which is up to 30 s away.
// After a restart, that broker must serve the whole queue.
func failQueueSync(ctx context.Context, c *cluster, p *process) (repairFunc, error) {
	if err := p.setDisk(diskQueueSync); err != nil {
		return noRepair, err
	}
	err := retry(ctx, func() error {
		mode, err := os.ReadFile(p.path("disk"))
		if diskMode(mode) == diskQueueSync {
			return fmt.Errorf("cannot inject the disk fault: %s did not fsync its ConsumeQueue", p.name)
		}
		return err
	})
	if err != nil {
		return noRepair, err
	}
	// A clean stop lets the broker repeat the sync and wrongly trust it. It may exit with an error.
	_ = p.terminate()
	if err := errors.Join(p.restart(), c.waitHealthy(ctx)); err != nil {
		return noRepair, err
	}
	return noRepair, retry(ctx, func() error { return c.checkQueueComplete(ctx, p) })
}

// checkQueueComplete checks that a broker serves queue 0 of the load up to the master's end of it.
func (c *cluster) checkQueueComplete(ctx context.Context, p *process) error {
	m, err := master(ctx, c)
	if err != nil {
		return err
	}
	end, err := c.ask(requestTimeout).MaxOffset(ctx, adminclient.Broker{Addr: m.addr}.Queue(loadTopic, 0))
	if err != nil {
		return err
	}
	count, err := c.readQueue(ctx, p.addr, loadTopic, 0, func([]byte) {})
	if err == nil && count < end {
		return fmt.Errorf("%s serves %d of %d messages that its master has in queue 0", p.name, count, end)
	}
	return err
}

// copyStore copies the store of a broker while it is down, and waits until it is in sync again.
func (c *cluster) copyStore(ctx context.Context, p *process, to string) error {
	return errors.Join(p.kill(), os.CopyFS(to, os.DirFS(p.storeDir())), p.start(), c.waitHealthy(ctx))
}

// startClone runs a second broker on other ports with a copy of p's store.
func startClone(ctx context.Context, c *cluster, p *process) (repairFunc, error) {
	dir, err := os.MkdirTemp(c.dir, p.name+"-twin-")
	if err != nil {
		return noRepair, err
	}
	clone := c.newProcess(p.command, filepath.Base(dir), loopback, "0", maps.Clone(p.keys))
	repair := func() error { return errors.Join(clone.kill(), os.RemoveAll(clone.storeDir())) }
	if err := c.copyStore(ctx, p, clone.storeDir()); err != nil {
		return repair, err
	}
	return repair, clone.move()
}

// restoreOldCopy restarts a broker from a backup that lacks messages it has acknowledged.
func restoreOldCopy(ctx context.Context, c *cluster, p *process) (repairFunc, error) {
	const backupAge = 300 * time.Millisecond
	backup := p.path("old")
	if err := errors.Join(os.RemoveAll(backup), c.copyStore(ctx, p, backup)); err != nil {
		return p.start, err
	}
	clock.Pause(ctx, backupAge)
	return p.start, errors.Join(p.kill(), p.wipe(), os.CopyFS(p.storeDir(), os.DirFS(backup)), p.start())
}

func (p *process) restartDamaged() error {
	return errors.Join(p.kill(), flipBit(filepath.Join(p.storeDir(), "commitlog")), p.start())
}

// flipBit flips a random bit in the written part of the first segment in dir.
func flipBit(dir string) error {
	segments, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(segments) == 0 {
		return errors.Join(err, fmt.Errorf("there is no segment file to damage in %s", dir))
	}
	path := slices.Min(segments)
	data, err := os.ReadFile(path)
	if data = bytes.TrimRight(data, "\x00"); err != nil || len(data) == 0 {
		return err
	}
	offset := rand.IntN(len(data))
	return overwrite(path, int64(offset), []byte{data[offset] ^ 1<<rand.IntN(8)})
}
