package takeover

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/layout"
)

// checkLogDirs tells a missing disk with the oldest segments from retention, for a log that does
// not begin at 0. Java lists its segments nowhere, and its queues keep the units of deleted ones.
// But it deletes a segment by age only when the next one has begun before expiredMs
// (CleanCommitLogService).
func checkLogDirs(fsys vfs.FS, dirs []string, firstSegment string, expiredMs int64) error {
	var empty []string
	for _, dir := range dirs {
		if _, paths := layout.CommonFileSize(fsys, dir); len(paths) == 0 {
			empty = append(empty, dir)
		}
	}
	if len(empty) == 0 {
		return nil
	}
	beganMs, err := firstStoreTime(fsys, firstSegment)
	if err != nil || beganMs < expiredMs {
		return err
	}
	return fmt.Errorf("the CommitLog lacks the unexpired messages from before %s, and has no file in %v; "+
		"mount that disk, or if they were deleted for lack of space, set %s=true",
		time.UnixMilli(beganMs).UTC().Format(time.RFC3339), empty, unsupported.OverrideKey)
}

// firstStoreTime returns the time of a segment's first record, or 0 if that is damaged, which
// recovery reports.
func firstStoreTime(fsys vfs.FS, path string) (ms int64, err error) {
	info, err := fsys.Stat(path)
	if err != nil || info.Size() < message.FixedSize {
		return 0, err
	}
	f, err := fsys.Open(path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	var size [4]byte
	if _, err := f.ReadAt(size[:], 0); err != nil {
		return 0, err
	}
	record := make([]byte, min(int64(binary.BigEndian.Uint32(size[:])), info.Size()))
	if _, err := f.ReadAt(record, 0); err != nil {
		return 0, err
	}
	if v := new(message.View); v.Parse(record) == nil {
		ms = v.StoreTimestamp()
	}
	return ms, nil
}
