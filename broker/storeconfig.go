package broker

import (
	"math"
	"time"

	"github.com/castor-mq/castor/broker/internal/retention/archive"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection"
)

// StoreConfig returns the store's part of a broker configuration. It can open one store at a time.
func StoreConfig(c *conf.Broker) (store.Config, error) { return newDerivedState(c).storeConfig(c) }

func (d *derivedState) storeConfig(c *conf.Broker) (store.Config, error) {
	levels, err := conf.DelayLevels(c.MessageDelayLevel)
	if err != nil {
		return store.Config{}, err
	}
	if _, err := conf.Hours(c.DeleteWhen); err != nil {
		return store.Config{}, err
	}
	dirs, readOnly := c.CommitLogDirs()
	if len(dirs) == 0 { // The configuration was not loaded, so its paths are not completed.
		dirs = []string{c.StorePathCommitLog}
	}
	// A user's password is applied before its version can be read.
	projections := []projection.Projection{
		projection.InMemory("users", d.users), projection.InMemory("definitions", d.definitions),
	}
	var converters []store.JavaConverter
	for _, k := range d.kinds {
		if k.projection != nil {
			projections = append(projections, k.projection)
		}
		if k.converter != nil {
			converters = append(converters, k.converter)
		}
	}
	followsJava := c.EnableControllerMode && c.EnableJavaReplication
	return store.Config{
		MoreCommitLogDirs:     dirs[1:],
		ReadOnlyCommitLogDirs: readOnly,

		Root:           c.StorePathRootDir,
		CommitLogDir:   dirs[0],
		SegmentSize:    int64(c.MappedFileSizeCommitLog),
		QueueFile:      (int64(c.MappedFileSizeConsumeQueue) + 19) / 20 * 20,
		Index:          c.MessageIndexEnable,
		IndexSlots:     c.MaxHashSlotNum,
		IndexItems:     c.MaxIndexNum,
		Replicated:     c.EnableControllerMode || c.IsSlave(),
		Follower:       c.IsSlave() || followsJava,
		ReplicaTimeout: ms(c.SlaveTimeout),
		SyncFlush:      c.FlushDiskType == "SYNC_FLUSH",
		FlushInterval:  ms(c.FlushIntervalCommitLog),
		SyncTimeout:    ms(c.SyncFlushTimeout),
		DelayLevels:    levels,
		Retention:      retentionOf(c),
		DespiteLosses:  c.TakeOverDespiteLosses,
		NoMapping:      c.IsInBrokerContainer,
		ScrubRate:      c.ScrubBytesPerSecond,
		Projections:    projections,
		Converters:     converters,
		Cold:           archive.StoreConfig(c),
		ReserveBytes:   1 << 20,
	}, nil
}

func ms[N int32 | int64](n N) time.Duration { return time.Duration(n) * time.Millisecond }

func retentionOf(c *conf.Broker) store.Retention {
	hours, _ := conf.Hours(c.DeleteWhen) // storeConfig reports the error.
	return store.Retention{
		Keep:         min(time.Duration(c.FileReservedTime), math.MaxInt64/time.Hour) * time.Hour,
		Hours:        hours,
		MaxUsed:      int(c.DiskMaxUsedSpaceRatio),
		CleanForced:  int(c.DiskSpaceCleanForciblyRatio),
		WarningLevel: int(c.DiskSpaceWarningLevelRatio),
		Force:        c.CleanFileForciblyEnable != "false",
		OnlySpare:    c.CleanFileForciblyEnable == "consumed",
		Batch:        int(c.DeleteFileBatchMax),
		Interval:     ms(c.CleanResourceInterval),
	}
}
