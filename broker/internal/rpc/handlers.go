package rpc

// Handlers holds every group of handlers. The broker fills it in before it serves requests.
type Handlers struct {
	// Producers.
	Send         SendHandlers
	Timers       TimerHandlers
	Transactions TransactionHandlers
	Pending      PendingHandlers
	Find         FindHandlers
	Missed       MissedHandlers

	// Consumers.
	Pull       PullHandlers
	Pop        PopHandlers
	Lite       LiteHandlers
	Offsets    OffsetHandlers
	Reset      ResetHandlers
	Locks      LockHandlers
	Assignment AssignmentHandlers
	ColdReads  ColdReadHandlers
	ColdStore  ColdStoreHandlers

	// Clients and metadata.
	Clients     ClientHandlers
	Relay       RelayHandlers
	Topics      TopicHandlers
	Groups      GroupHandlers
	Deletions   DeletionHandlers
	Undelete    UndeleteHandlers
	Users       UserHandlers
	Retirement  RetirementHandlers
	Quotas      QuotaHandlers
	Backlogs    BacklogHandlers
	Samples     SampleHandlers
	Proxies     ProxyHandlers
	Definitions DefinitionHandlers

	// The broker itself.
	Replication ReplicationHandlers
	Config      ConfigHandlers
	Settings    SettingsHandlers
	Status      StatusHandlers
	History     HistoryHandlers
	Progress    ProgressHandlers
	Store       StoreHandlers
	Backup      BackupHandlers
	Saved       SavedHandlers
	JavaStore   JavaStoreHandlers
}
