package conf

// Compaction are the keys of compacted topics.
type Compaction struct {
	// Age at which a message that a later one has replaced is no longer delivered, and the pause
	// between the master's passes over the compacted topics.
	CompactionScheduleInternal int32 `conf:"compactionScheduleInternal" default:"900000" min:"1" unit:"ms" apply:"hot" scope:"group" harm:"lower"`
	// How long a marker that deletes a key is delivered. A reader that falls further behind can miss it.
	CompactionDeleteRetentionMs int64 `conf:"compactionDeleteRetentionMs" default:"86400000" min:"0" unit:"ms" apply:"hot" scope:"group" harm:"lower,deletes"`
	// Size from which a compacted topic refuses new keys and larger values. 0 stands for a tenth of the disk. All
	// compacted topics together get about a quarter of the disk, or this size if that is more.
	CompactionMaxTopicBytes int64 `conf:"compactionMaxTopicBytes" default:"0" min:"0" unit:"B" apply:"hot" scope:"group"`
	// Size of the files of Java's compaction log. Only an export uses it.
	CompactionMappedFileSize int32 `conf:"compactionMappedFileSize" default:"104857600" min:"1" unit:"B" apply:"restart" scope:"process"`
	// Size of the files that index Java's compaction log. Only an export uses it.
	CompactionCqMappedFileSize int32 `conf:"compactionCqMappedFileSize" default:"10485760" min:"92" unit:"B" apply:"restart" scope:"process"`
}
