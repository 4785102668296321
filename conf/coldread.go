package conf

// ColdReads are the keys that limit pulls of old messages.
type ColdReads struct {
	// Slow down consumer groups that pull more cold data than their limit.
	ColdDataFlowControlEnable bool `conf:"coldDataFlowControlEnable" default:"false" apply:"hot" scope:"group"`
	// Cold data that a consumer group without a limit of its own may pull in five seconds.
	CgColdReadThreshold int64 `conf:"cgColdReadThreshold" default:"3145728" unit:"B" apply:"hot" scope:"group" harm:"lower"`
	// Cold data that all consumer groups together may pull in five seconds.
	GlobalColdReadThreshold int64 `conf:"globalColdReadThreshold" default:"104857600" unit:"B" apply:"hot" scope:"group" harm:"lower"`
	// Raise the limits of consumer groups above cgColdReadThreshold while the global limit has
	// room.
	ColdCtrStrategyEnable bool `conf:"coldCtrStrategyEnable" default:"false" apply:"hot" scope:"group"`
	// Steer those limits towards 80% of the global limit, instead of raising them until it is hit.
	UsePIDColdCtrStrategy bool `conf:"usePIDColdCtrStrategy" default:"true" apply:"hot" scope:"group"`
	// A message is cold when the log after it is larger than this share of the memory.
	AccessMessageInMemoryHotRatio int32 `conf:"accessMessageInMemoryHotRatio" default:"26" unit:"%" apply:"hot" scope:"process"`
	// Sample the page cache, and do not treat the messages found there as cold. Linux only.
	ColdDataScanEnable bool `conf:"coldDataScanEnable" default:"false" apply:"hot" scope:"process"`
	// Time between two samples of the page cache, at least one second.
	TimerColdDataCheckIntervalMs int32 `conf:"timerColdDataCheckIntervalMs" default:"60000" unit:"ms" apply:"hot" scope:"process"`
	// Number of pages that one sampled page stands for.
	SampleSteps int32 `conf:"sampleSteps" default:"32" apply:"hot" scope:"process"`
	// Make the pulls of a backlog give way to producers, and slow them down while sends wait.
	ColdReadPacingEnable bool `conf:"coldReadPacingEnable" default:"true" apply:"hot" scope:"process"`
	// Read ahead in the CommitLog where consumers want much of it. Linux only.
	DataReadAheadEnable bool `conf:"dataReadAheadEnable" default:"true" apply:"hot" scope:"process"`
}
