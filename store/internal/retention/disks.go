package retention

import (
	"slices"

	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/projection/pins"
)

// DiskUsage measures the log's folders and the root. Deleted segments count as free at once.
func (c *Cleaner) DiskUsage() (folders []logdir.Usage, root logdir.Usage) {
	var unfreed []int64 // It is read first: a segment that is closed meanwhile must not be missed.
	for _, dir := range c.Folders.All() {
		unfreed = append(unfreed, c.Log.UnfreedIn(dir))
	}
	folders = c.Folders.Usage()
	root = c.Folders.Measure(c.Root)
	for i, from := range folders {
		for k := range folders {
			if folders[k].Disk == from.Disk {
				folders[k].Free += unfreed[i]
			}
		}
		if root.Disk == from.Disk && root.Total == from.Total {
			root.Free += unfreed[i]
		}
	}
	return folders, root
}

// DiskUsed tells how full the partitions of the log and of the other files are, in percent, rounded
// up.
func (c *Cleaner) DiskUsed() (log, rest int) {
	folders, root := c.DiskUsage()
	return logdir.PercentUsed(folders, c.Log.SegmentSize()), root.Percent()
}

// measureRoom describes the partitions that can take segments, or all if there is none.
func (c *Cleaner) measureRoom(r *Policy, pinned bool) (pins.Disk, error) {
	allocated := c.Log.Allocated() // It is read first, so that a new segment is not counted twice.
	folders, _ := c.DiskUsage()
	usable := slices.DeleteFunc(slices.Clone(folders), func(u logdir.Usage) bool {
		return u.ReadOnly || u.Err != nil || u.Percent() > r.WarningLevel
	})
	if len(usable) > 0 {
		folders = usable
	}
	total, free, err := logdir.Capacity(folders)
	return pins.Disk{
		Total: total, Free: free, Segments: int64(len(c.Log.Segments())), SegmentSize: c.Log.SegmentSize(),
		ForcedRatio: r.CleanForced, FullRatio: r.WarningLevel, Pinned: pinned, Allocated: allocated,
	}, err
}

// cramped reports whether the disk has hardly the room to copy the pinned records of a segment.
func (c *Cleaner) cramped(r *Policy) bool {
	disk, err := c.measureRoom(r, true)
	return err == nil && disk.Cramped() && len(c.Derived.Projections.Pins()) > 0
}

// FillsDisk reports whether the segment at base keeps a nearly full disk from being freed. Of other
// replicas it knows only the capacity. Their disks count as nearly full when the log from the
// segment on takes nine tenths of it.
func (c *Cleaner) FillsDisk(base int64) bool {
	r, _ := c.InForce()
	d := r.decide(max(c.DiskUsed()), c.hour(), false)
	needsRoom := d.Force || d.full
	if needsRoom && base == c.Log.Min() && c.dueBelow(d, r) > base {
		return true
	}
	return (c.Log.End()-base)/9*10 > c.Pins.Capacity()
}
