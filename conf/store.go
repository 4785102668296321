package conf

import "path/filepath"

// Store are the keys of the message store. Java: MessageStoreConfig.
type Store struct {
	// Data directory.
	StorePathRootDir string `conf:"storePathRootDir" default:"~/store" apply:"deny" scope:"process"`
	// Directories of the commit log, separated by commas. Empty: commitlog under storePathRootDir.
	StorePathCommitLog string `conf:"storePathCommitLog" apply:"deny" scope:"process"`
	// Directories whose commit log segments are read and expire, and that get no new ones.
	ReadOnlyCommitLogStorePaths string `conf:"readOnlyCommitLogStorePaths" apply:"deny" scope:"process"`
	// Separator in storePathCommitLog and readOnlyCommitLogStorePaths. It is also a -D option.
	RocketmqBrokerMultiPathSplitter string `conf:"rocketmq.broker.multiPathSplitter" default:"," apply:"deny" scope:"process"`
	// File of the master epochs. Empty: epochFileCheckpoint under storePathRootDir.
	StorePathEpochFile string `conf:"storePathEpochFile" apply:"deny" scope:"process"`
	// File of the broker id that the controller assigned. Empty: brokerIdentity under storePathRootDir.
	StorePathBrokerIdentity string `conf:"storePathBrokerIdentity" apply:"deny" scope:"process"`
	// Size of a commit log file.
	MappedFileSizeCommitLog int32 `conf:"mappedFileSizeCommitLog" default:"1073741824" min:"4096" unit:"B" apply:"startup" scope:"process"`
	// Size of a consume queue file; rounded up to whole entries of 20 bytes.
	MappedFileSizeConsumeQueue int32 `conf:"mappedFileSizeConsumeQueue" default:"6000000" min:"20" unit:"B" apply:"startup" scope:"process"`

	// SYNC_FLUSH acknowledges a send once it is on disk. ASYNC_FLUSH does so once it is in the page
	// cache, so a power loss can take it.
	FlushDiskType string `conf:"flushDiskType" default:"SYNC_FLUSH" enum:"ASYNC_FLUSH,SYNC_FLUSH" apply:"hot" scope:"group" harm:"ASYNC_FLUSH"`
	// Longest time a send waits for the disk before it is answered FLUSH_DISK_TIMEOUT.
	SyncFlushTimeout int32 `conf:"syncFlushTimeout" default:"5000" min:"1" unit:"ms" apply:"hot" scope:"group" harm:"lower"`
	// Time between two flushes of the commit log with ASYNC_FLUSH.
	FlushIntervalCommitLog int32 `conf:"flushIntervalCommitLog" default:"500" min:"1" unit:"ms" apply:"hot" scope:"group"`

	// Largest message body.
	MaxMessageSize int32 `conf:"maxMessageSize" default:"4194304" min:"1" max:"134217728" unit:"B" apply:"hot" scope:"group" harm:"lower,refuses"`
	// Largest remoting frame, as -Dcom.rocketmq.remoting.frameMaxLength sets it. A larger maxMessageSize raises it.
	FrameMaxLength int32 `conf:"frameMaxLength" default:"16777216" min:"1048576" unit:"B" apply:"restart" scope:"process"`
	// Add a checksum over the properties to every message.
	EnabledAppendPropCRC bool `conf:"enabledAppendPropCRC" default:"false" apply:"restart" scope:"group"`
	// Bytes per second at which the commit log and compacted topics are checked for damage once a day. 0 disables the
	// check. -1 takes the rate that the size of the log needs, from 4 to 64 MiB/s.
	ScrubBytesPerSecond int64 `conf:"scrubBytesPerSecond" default:"-1" min:"-1" unit:"B" apply:"hot" scope:"process"`

	// Age at which a log segment expires.
	FileReservedTime int32 `conf:"fileReservedTime" default:"72" min:"0" unit:"h" apply:"hot" scope:"group" harm:"lower,deletes"`
	// Hours of the day at which expired segments are deleted, separated by semicolons.
	DeleteWhen string `conf:"deleteWhen" default:"04" form:"hours" apply:"hot" scope:"group" harm:"more,hastens,either"`
	// Disk usage above which expired segments are deleted at any hour.
	DiskMaxUsedSpaceRatio int32 `conf:"diskMaxUsedSpaceRatio" default:"75" min:"1" max:"100" unit:"%" apply:"hot" scope:"process" harm:"lower,hastens"`
	// Disk usage above which the oldest segments are deleted before they expire. While timer,
	// delayed, transactional or popped messages are pending, they are also deleted when the disk has
	// room for fewer than four more segments.
	DiskSpaceCleanForciblyRatio int32 `conf:"diskSpaceCleanForciblyRatio" default:"85" min:"1" max:"100" unit:"%" apply:"hot" scope:"process" harm:"lower,deletes"`
	// Disk usage above which sends are refused. The master of a broker group waits 3 s first, so
	// that another replica can take over.
	DiskSpaceWarningLevelRatio int32 `conf:"diskSpaceWarningLevelRatio" default:"90" min:"1" max:"100" unit:"%" apply:"hot" scope:"process" harm:"lower,refuses"`
	// Which unexpired messages a disk above diskSpaceCleanForciblyRatio deletes: with consumed those that no
	// consumer group is owed, with true all of them, and with false none.
	CleanFileForciblyEnable string `conf:"cleanFileForciblyEnable" default:"consumed" enum:"consumed,true,false" apply:"hot" scope:"group" harm:"true,deletes,either"`
	// Maximum number of segments deleted in one retention check.
	DeleteFileBatchMax int32 `conf:"deleteFileBatchMax" default:"10" min:"1" apply:"hot" scope:"process"`
	// Interval between retention checks.
	CleanResourceInterval int32 `conf:"cleanResourceInterval" default:"10000" min:"100" unit:"ms" apply:"restart" scope:"process"`

	// Maximum size of the messages in a pull response. One with several messages stays below 16 MiB.
	MaxTransferBytesOnMessageInMemory int32 `conf:"maxTransferBytesOnMessageInMemory" default:"262144" min:"1" unit:"B" apply:"hot" scope:"group" harm:"lower"`
	// Maximum number of messages in a pull response.
	MaxTransferCountOnMessageInMemory int32 `conf:"maxTransferCountOnMessageInMemory" default:"32" min:"1" apply:"hot" scope:"group" harm:"lower"`

	// Keep the index by message key.
	MessageIndexEnable bool `conf:"messageIndexEnable" default:"true" apply:"restart" scope:"group" harm:"false"`
	// Hash slots of an index file.
	MaxHashSlotNum int32 `conf:"maxHashSlotNum" default:"5000000" min:"1" apply:"startup" scope:"process"`
	// Entries of an index file.
	MaxIndexNum int32 `conf:"maxIndexNum" default:"20000000" min:"1" apply:"startup" scope:"process"`
	// Maximum number of messages that a query by key returns.
	MaxMsgsNumBatch int32 `conf:"maxMsgsNumBatch" default:"64" min:"1" apply:"hot" scope:"group" harm:"lower"`
	// Number of messages that a query by key returns if the request sets no limit.
	DefaultQueryMaxNum int32 `conf:"defaultQueryMaxNum" default:"32" min:"1" apply:"hot" scope:"group" harm:"lower"`

	// Delays of the levels 1, 2, 3 ... of delayed messages.
	MessageDelayLevel string `conf:"messageDelayLevel" default:"1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h" form:"delays" apply:"startup" scope:"group"`
}

// completePaths follows MessageStoreConfig's getters, which resolve unset paths from the root.
func (s *Store) completePaths() {
	for name, path := range map[string]*string{
		"commitlog":           &s.StorePathCommitLog,
		"epochFileCheckpoint": &s.StorePathEpochFile,
		"brokerIdentity":      &s.StorePathBrokerIdentity,
	} {
		if *path == "" {
			*path = filepath.Join(s.StorePathRootDir, name)
		}
	}
}

// Replication are the keys of replica sets and of controller mode. Java: MessageStoreConfig and BrokerConfig.
type Replication struct {
	// Role of the broker. In controller mode the controller decides it.
	BrokerRole string `conf:"brokerRole" default:"ASYNC_MASTER" enum:"ASYNC_MASTER,SYNC_MASTER,SLAVE" apply:"restart" scope:"process"`
	// Port of the replication server. Without one (0 or less) it is listenPort+1.
	HaListenPort int32 `conf:"haListenPort" default:"0" min:"-1" max:"65535" apply:"restart" scope:"process"`
	// Limit the catch-up rate of a replica that is far behind to maxHaTransferByteInSecond.
	HaFlowControlEnable bool `conf:"haFlowControlEnable" default:"false" apply:"hot" scope:"process"`
	// Catch-up rate in bytes per second, with haFlowControlEnable.
	MaxHaTransferByteInSecond int64 `conf:"maxHaTransferByteInSecond" default:"104857600" min:"1048576" unit:"B" apply:"hot" scope:"process"`
	// Bytes per second for a replica that catches up beside producers; 0 is whatever they leave.
	HaCatchUpBytesPerSecond int64 `conf:"haCatchUpBytesPerSecond" default:"0" min:"0" unit:"B" apply:"hot" scope:"process"`
	// Time after which a replica that lags leaves the set of in-sync replicas. A full link can extend it to 15 s.
	HaMaxTimeSlaveNotCatchup int64 `conf:"haMaxTimeSlaveNotCatchup" default:"3000" min:"100" unit:"ms" apply:"hot" scope:"group"`
	// Longest time a send waits for replicas before it is answered FLUSH_SLAVE_TIMEOUT.
	SlaveTimeout int32 `conf:"slaveTimeout" default:"3000" min:"1" unit:"ms" apply:"hot" scope:"group" harm:"lower,refuses"`
	// Replicas, the master included, that must have a message before it is acknowledged:
	// by a SYNC_MASTER, or in controller mode if allAckInSyncStateSet is false. With 0, a SYNC_MASTER
	// waits for one slave while it has one in sync; in controller mode 0 means 1.
	InSyncReplicas int32 `conf:"inSyncReplicas" default:"0" min:"0" max:"100" apply:"hot" scope:"group"`
	// Replicas that must be in sync for a send to be accepted. 0 means 1 with up to two registered
	// replicas and 2 with more. Without controllers it bounds enableAutoInSyncReplicas, and 0
	// means 1.
	MinInSyncReplicas int32 `conf:"minInSyncReplicas" default:"0" min:"0" max:"100" apply:"hot" scope:"group"`
	// In controller mode, acknowledge a message only when every in-sync replica has it. If false,
	// inSyncReplicas copies suffice; with one copy, a failover can lose acknowledged messages. A
	// DLedger broker group waits for a majority unless this is set.
	AllAckInSyncStateSet bool `conf:"allAckInSyncStateSet" default:"true" apply:"hot" scope:"group"`

	// In controller mode, keep this replica out of the SyncStateSet. Sends do not wait for it, and
	// it is never elected.
	AsyncLearner bool `conf:"asyncLearner" default:"false" apply:"restart" scope:"process"`
	// For migrations: follow a Java master and, without controllers, let Java slaves follow. Java's
	// protocol has no authentication, so any host that reaches haListenPort can then read the log.
	EnableJavaReplication bool `conf:"enableJavaReplication" default:"false" apply:"restart" scope:"process"`
	// Take over a Java store, or follow a Java master, although it uses features that Castor lacks.
	// Their data becomes unreadable. Without this setting, the broker refuses and lists that data.
	TakeOverDespiteLosses bool `conf:"takeOverDespiteLosses" default:"false" apply:"restart" scope:"process"`
	// Let controllers elect the master.
	EnableControllerMode bool `conf:"enableControllerMode" default:"false" apply:"startup" scope:"process"`
	// Controllers, host:port separated by semicolons.
	ControllerAddr string `conf:"controllerAddr" form:"addrs" apply:"hot" scope:"process"`
	// Use every IP address of each name in controllerAddr as a controller.
	FetchControllerAddrByDnsLookup bool `conf:"fetchControllerAddrByDnsLookup" default:"false" apply:"restart" scope:"process"`
	// Controllers consider the broker dead after this time without a heartbeat.
	ControllerHeartBeatTimeoutMills int64 `conf:"controllerHeartBeatTimeoutMills" default:"800" min:"100" unit:"ms" apply:"restart" scope:"process"`
	// Among equally suitable replicas, the one with the lowest value is elected.
	BrokerElectionPriority int32 `conf:"brokerElectionPriority" default:"2147483647" min:"0" apply:"hot" scope:"process"`
	// Interval at which the broker asks the controllers for its role. It is capped at 1000.
	SyncBrokerMetadataPeriod int64 `conf:"syncBrokerMetadataPeriod" default:"5000" min:"10" unit:"ms" apply:"restart" scope:"process"`
}
