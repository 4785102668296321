package rpc

import (
	"slices"

	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// routes lists every request that a broker serves. route.go explains the columns.
func (h *Handlers) routes() []route { return slices.Concat(h.clientRoutes(), h.adminRoutes()) }

// clientRoutes lists the requests of producers and consumers.
func (h *Handlers) clientRoutes() []route {
	return []route{
		// Messages.
		row(code.SendMessage, inline, masterOnly, byRules, remoting.On(h.Send.Send)),
		row(code.SendMessageV2, inline, masterOnly, byRules, remoting.On(h.Send.Send)),
		row(code.SendBatchMessage, inline, masterOnly, byRules, remoting.On(h.Send.Send)),
		row(code.PullMessage, inline, localFirst, byRules, remoting.On(h.Pull.Pull)),
		row(code.LitePullMessage, inline, localFirst, byRules, remoting.On(h.Pull.Pull)),
		row(code.ConsumerSendMsgBack, inline, masterOnly, byRules, remoting.On(h.Send.SendBack)),
		row(code.SendReplyMessage, inline, localFirst, byRules, remoting.On(h.Send.Reply)),
		row(code.SendReplyMessageV2, inline, localFirst, byRules, remoting.On(h.Send.Reply)),
		row(code.RecallMessage, inline, masterOnly, byRules, remoting.On(h.Timers.Recall)),
		row(code.QueryMessage, query, preferMasterOnce, byRules, remoting.On(h.Store.QueryByKey)),
		row(code.ViewMessageByID, query, preferMaster, byRules, remoting.On(h.Store.ViewMessage)),

		// Transactions.
		row(code.EndTransaction, inline, masterOnly, byRules, remoting.On(h.Transactions.End)),
		row(code.ResumeCheckHalfMessage, admin, masterOnly, byRules, remoting.On(h.Transactions.Resume)).
			changing((*Subjects).brokerGroup),

		// POP.
		row(code.PopMessage, inline, masterPoll, byRules, remoting.On(h.Pop.Pop)),
		row(code.AckMessage, inline, masterOnly, byRules, remoting.On(h.Pop.Ack)),
		row(code.BatchAckMessage, parsed, masterOnly, byRules, withOptionalBody(h.Pop.BatchAck)),
		row(code.ChangeMessageInvisibleTime, inline, masterOnly, byRules, remoting.On(h.Pop.ChangeInvisible)),
		row(code.KeepConsumer, inline, masterOnly, byRules, remoting.On(h.Pop.Keep)),
		row(code.PeekMessage, inline, masterOnly, byRules, remoting.On(h.Pop.Peek)),
		row(code.Notification, inline, masterPoll, byRules, remoting.On(h.Pop.Notify)),
		row(code.PollingInfo, inline, masterOnly, byRules, remoting.On(h.Pop.PollingInfo)),

		// Lite topics.
		row(code.PopLiteMessage, inline, masterPoll, byRules, remoting.On(h.Lite.Pop)),
		row(code.LiteSubscriptionCtl, parsed, masterOnly, byRules, withOptionalBody(h.Lite.Subscribe)),

		// Offsets.
		row(code.UpdateConsumerOffset, inline, masterUnlessAway, byRules, remoting.On(h.Offsets.Commit)),
		row(code.QueryConsumerOffset, inline, masterUnlessAway, byRules, remoting.On(h.Offsets.Query)),
		row(code.GetMaxOffset, inline, masterUnlessAway, byRules, remoting.On(h.Offsets.Max)),
		row(code.GetMinOffset, query, localUnlessJoining, byRules, remoting.On(h.Offsets.Min)),
		row(code.SearchOffsetByTimestamp, query, localUnlessJoining, byRules, remoting.On(h.Offsets.Search)),
		row(code.GetEarliestMsgStoreTime, query, localUnlessJoining, byRules, remoting.On(h.Offsets.EarliestTime)),

		// Clients.
		row(code.HeartBeat, parsed, local, byRules, remoting.On(h.Clients.Heartbeat)),
		row(code.PrepareGroups, change, masterOnly, byRules, withBody(h.Clients.PrepareGroups)),
		row(code.UnregisterClient, inline, local, byRules, remoting.On(h.Clients.Unregister)),
		// Consumers that saw different member lists would claim the same queues.
		row(code.GetConsumerListByGroup, inline, masterUnlessAway, byRules, remoting.On(h.Clients.ConsumerIDs)),
		row(code.CheckClientConfig, parsed, local, byRules, h.Clients.CheckConfig),
		row(code.GetConsumerConnectionList, admin, wholeGroup, byRules, remoting.On(h.Clients.Consumers)),
		row(code.GetProducerConnectionList, admin, wholeGroup, byRules, remoting.On(h.Clients.Producers)),
		row(code.GetAllProducerInfo, admin, wholeGroup, byRules, h.Clients.AllProducers),
		row(code.LockBatchMQ, parsed, masterOnly, byRules, remoting.On(h.Locks.Lock)),
		row(code.UnlockBatchMQ, parsed, masterOnly, byRules, remoting.On(h.Locks.Unlock)),
	}
}

// adminRoutes lists the requests of tools, controllers and other replicas.
func (h *Handlers) adminRoutes() []route {
	return []route{
		// Topics.
		row(code.UpdateAndCreateTopic, change, masterOnly, creation, remoting.On(h.Topics.Update)).
			defining(inField("topic", (*Subjects).topic)),
		row(code.UpdateAndCreateTopicList, admin, masterOnly, creation, remoting.On(andBody(h.Topics.UpdateList))).
			defining(inBody((*Subjects).listedTopics)),
		row(code.UpdateAndCreateStaticTopic, admin, masterOnly, creation, remoting.On(andBody(h.Topics.UpdateStatic))).
			defining(inField("topic", (*Subjects).topic)),
		row(code.GetAllTopicConfig, admin, preferMaster, byRules, remoting.On(h.Topics.List)),
		row(code.GetTopicStatsInfo, admin, preferMaster, byRules, remoting.On(h.Store.TopicStats)),
		row(code.DeleteTopicInBroker, change, masterOnly, byRules, remoting.On(h.Topics.Delete)).
			defining(inField("topic", (*Subjects).deletedTopic)),
		row(code.DeleteTopicInBrokerList, deletion, masterOnly, byRules, withOptionalBody(h.Deletions.Topics)).
			defining(inBody((*Subjects).deletedTopics)),
		row(code.EmptyTopic, admin, masterOnly, byRules, remoting.On(h.Topics.Empty)).
			changing(inField("topic", (*Subjects).emptiedTopic)),
		row(code.GetSystemTopicListFromBroker, admin, local, byRules, h.Topics.ListSystem),
		row(code.GetTopicConfig, admin, preferMaster, byRules, remoting.On(h.Topics.Get)),

		// Groups.
		row(code.UpdateAndCreateSubscriptionGroup, change, masterOnly, groupCreation, withBody(h.Groups.Update)).
			defining(inBody((*Subjects).configuredGroup)),
		row(code.GetAllSubscriptionGroupConfig, admin, preferMaster, byRules, remoting.On(h.Groups.List)),
		row(code.DeleteSubscriptionGroup, change, masterOnly, byRules, remoting.On(h.Groups.Delete)).
			defining((*Subjects).deletedGroup),
		row(code.DeleteSubscriptionGroupList, deletion, masterOnly, byRules, withOptionalBody(h.Deletions.Groups)).
			defining(inBody((*Subjects).deletedGroups)),
		row(code.UpdateAndCreateSubscriptionGroupList, admin, masterOnly, groupsCreation,
			withBody(h.Groups.UpdateList)).
			defining(inBody((*Subjects).listedGroups)),
		row(code.GetSubscriptionGroupConfig, change, preferMaster, creation, remoting.On(h.Groups.Get)),
		row(code.UpdateAndGetGroupForbidden, admin, masterOnly, byRules, remoting.On(h.Groups.Forbidden)).
			changing((*Subjects).ban),

		// Undoing deletions.
		row(code.ListDeletions, admin, masterOnly, byRules, withBody(h.Undelete.List)),
		row(code.UndoDeletion, admin, masterOnly, byRules, withBody(h.Undelete.Undo)).
			defining(inBody((*Subjects).restoration)),
		row(code.EndSubscription, admin, masterOnly, byRules, withBody(h.Undelete.Unsubscribe)).
			changing(inBody((*Subjects).unsubscription)),

		// The progress of groups.
		row(code.GetAllConsumerOffset, admin, preferMaster, byRules, h.Store.ConsumerOffsets),
		row(code.GetAllDelayOffset, admin, local, byRules, h.Store.DelayOffsets),
		row(code.GetConsumeStats, admin, wholeGroupOnMaster, byRules, remoting.On(h.Progress.Group)),
		row(code.InvokeBrokerToResetOffset, admin, masterOnly, byRules, remoting.On(h.Reset.Reset)).
			changing((*Subjects).reset),
		row(code.GetLastReset, admin, masterOnly, byRules, withBody(h.Reset.Last)),
		row(code.UndoReset, admin, masterOnly, byRules, withBody(h.Reset.Undo)).
			changing(inBody((*Subjects).undo)),
		row(code.InvokeBrokerToGetConsumerStatus, admin, wholeGroup, byRules, remoting.On(h.Relay.ConsumerStatus)),
		row(code.QueryTopicConsumeByWho, admin, preferMaster, byRules, remoting.On(h.Progress.GroupsOfTopic)),
		row(code.QueryConsumeTimeSpan, admin, preferMaster, byRules, remoting.On(h.Progress.TimeSpans)),
		row(code.GetConsumerRunningInfo, admin, wholeGroup, byRules, remoting.On(h.Relay.RunningInfo)),
		row(code.QueryCorrectionOffset, admin, local, byRules, remoting.On(h.Progress.Correction)),
		row(code.ConsumeMessageDirectly, admin, wholeGroup, byRules, remoting.On(h.Relay.ConsumeDirectly)),
		row(code.CloneGroupOffset, admin, masterOnly, byRules, remoting.On(h.Progress.Clone)).
			changing(inField("destGroup", (*Subjects).offsets)),
		row(code.GetBrokerConsumeStats, admin, wholeGroup, byRules, remoting.On(h.Progress.AllGroups)),
		row(code.GetBacklogs, admin, preferMaster, byRules, withOptionalBody(h.Backlogs.Get)),
		row(code.GetSamples, admin, local, byRules, withOptionalBody(h.Samples.Get)),
		row(code.ListOwnTopics, admin, local, byRules, h.Backlogs.OwnTopics),
		row(code.QueryTopicsByConsumer, admin, preferMaster, byRules, remoting.On(h.Progress.TopicsOfGroup)),
		row(code.QuerySubscriptionByConsumer, admin, wholeGroup, byRules, remoting.On(h.Clients.Subscription)),
		row(code.QueryAssignment, admin, masterUnlessAway, byRules, withBody(h.Assignment.Query)),
		row(code.SetMessageRequestMode, change, masterOnly, byRules, withBody(h.Groups.SetRequestMode)).
			changing(inBody((*Subjects).requestMode)),
		row(code.GetAllMessageRequestMode, admin, local, byRules, h.Groups.RequestModes),
		row(code.PopRollback, admin, local, byRules, h.Pop.Rollback).
			logged(),
		row(code.CountUnackedPops, admin, masterOnly, byRules, remoting.On(h.Pending.CountPops)),

		// What has become of messages.
		row(code.FindMessages, query, preferMaster, byRules, withBody(h.Find.Find)),
		row(code.GetDeadLetters, admin, preferMaster, byRules, h.Find.CountDeadLetters),
		row(code.MarkDeadLetters, admin, masterOnly, byRules, withBody(h.Find.MarkDeadLetters)).
			changing(inBody((*Subjects).markedLetters)),
		row(code.GetMissed, admin, preferMaster, byRules, withBody(h.Missed.Get)),
		row(code.DismissMissed, admin, masterOnly, byRules, withBody(h.Missed.Dismiss)).
			changing(inBody((*Subjects).dismissal)),

		// Lite topics.
		row(code.GetBrokerLiteInfo, admin, preferMaster, byRules, h.Lite.BrokerInfo),
		row(code.GetParentTopicInfo, admin, preferMaster, byRules, remoting.On(h.Lite.ParentInfo)),
		row(code.GetLiteTopicInfo, admin, preferMaster, byRules, remoting.On(h.Lite.TopicInfo)),
		row(code.GetLiteClientInfo, admin, preferMaster, byRules, remoting.On(h.Lite.ClientInfo)),
		row(code.GetLiteGroupInfo, admin, preferMaster, byRules, remoting.On(h.Lite.GroupInfo)),
		row(code.TriggerLiteDispatch, admin, masterOnly, byRules, remoting.On(h.Lite.Dispatch)).
			logged(),

		// Timers.
		row(code.GetTimerCheckPoint, admin, local, byRules, h.Timers.Checkpoint),
		row(code.GetTimerMetrics, admin, local, byRules, h.Timers.Metrics),
		row(code.ListPendingTimers, admin, local, byRules, h.Pending.ListTimers),
		row(code.ListOpenTransactions, admin, local, byRules, h.Pending.ListTransactions),
		row(code.SwitchTimerEngine, admin, local, byRules, remoting.On(h.Timers.SwitchEngine)).
			logged(),

		// The broker itself.
		row(code.UpdateBrokerConfig, admin, local, byRules, h.Config.Update).
			changing((*Subjects).settings),
		row(code.GetBrokerConfig, admin, local, byRules, h.Config.Get).
			whileReturning().whileUnfit(),
		row(code.GetDiagnostics, admin, local, superOnly, diagnostics.Serve).
			logged(),
		row(code.GetBrokerRuntimeInfo, admin, local, byRules, h.Status.Runtime).
			whileReturning().whileUnfit(),
		row(code.GetHistory, admin, preferMaster, byRules, withBody(h.History.Get)),
		row(code.GetAlertConditions, admin, local, byRules, h.Status.AlertConditions).
			whileReturning().whileUnfit(),
		row(code.ReportMirror, admin, local, byRules, h.Status.ReportMirror),
		row(code.CleanExpiredConsumeQueue, admin, local, byRules, h.Store.CleanQueues).
			logged(),
		row(code.ViewBrokerStatsData, admin, wholeGroupOnce, byRules, remoting.On(h.Status.StatsItem)),
		row(code.CleanUnusedTopic, admin, masterOnly, byRules, h.Topics.CleanUnused).
			changing((*Subjects).brokerGroup),
		row(code.QueryConsumeQueue, admin, local, byRules, remoting.On(h.Store.QueueUnits)),
		row(code.DeleteExpiredCommitLog, admin, local, byRules, h.Store.CleanLog).
			changing((*Subjects).brokerGroup),
		row(code.CheckRocksDBCQWriteProgress, admin, local, byRules, remoting.On(h.JavaStore.CheckRocksDB)),
		row(code.ExportRocksDBConfigToJSON, admin, local, byRules, remoting.On(h.JavaStore.ExportRocksDB)),

		// Proxies.
		row(code.AnnounceProxy, control, local, peerOnly, h.Proxies.Announce),
		row(code.ListProxies, control, local, byRules, h.Proxies.List),

		// Cold storage.
		row(code.GiveUpColdObject, admin, masterOnly, byRules, h.ColdStore.GiveUp).
			changing((*Subjects).coldObject),
		row(code.TakeOverColdObjects, admin, masterOnly, byRules, h.ColdStore.TakeOver).
			changing((*Subjects).brokerGroup),

		// Cold reads.
		row(code.UpdateColdDataFlowCtrConfig, admin, masterOnly, byRules, h.ColdReads.SetLimits).
			changing((*Subjects).coldReadLimits),
		row(code.RemoveColdDataFlowCtrConfig, admin, masterOnly, byRules, h.ColdReads.RemoveLimit).
			changing((*Subjects).removedColdReadLimit),
		row(code.GetColdDataFlowCtrInfo, admin, local, byRules, h.ColdReads.Info),
		row(code.SetCommitLogReadMode, admin, local, byRules, remoting.On(h.ColdReads.SetReadMode)).
			changing((*Subjects).settings),

		// Users and their rules.
		row(code.AuthCreateUser, control, masterOnly, updateUsers, remoting.On(h.Users.Put)).
			defining(inField("username", (*Subjects).user)),
		row(code.AuthUpdateUser, control, masterOnly, updateUsers, remoting.On(h.Users.Put)).
			defining(inField("username", (*Subjects).user)),
		row(code.AuthDeleteUser, control, masterOnly, updateUsers, remoting.On(h.Users.Delete)).
			defining(inField("username", (*Subjects).user)),
		row(code.AuthGetUser, control, preferMaster, getUsers, remoting.On(h.Users.Get)),
		row(code.AuthListUser, control, preferMaster, getUsers, remoting.On(h.Users.List)),
		row(code.AuthCreateACL, control, masterOnly, updateUsers, remoting.On(andBody(h.Users.PutACL))).
			defining((*Subjects).rules),
		row(code.AuthUpdateACL, control, masterOnly, updateUsers, remoting.On(andBody(h.Users.PutACL))).
			defining((*Subjects).rules),
		row(code.AuthDeleteACL, control, masterOnly, updateUsers, remoting.On(h.Users.DeleteACL)).
			defining((*Subjects).rules),
		row(code.AuthGetACL, control, preferMaster, getUsers, remoting.On(h.Users.GetACL)),
		row(code.AuthListACL, control, preferMaster, getUsers, remoting.On(h.Users.ListACLs)),
		row(code.CheckSuperUser, inline, local, signedBySuper, h.Users.Confirm),
		row(code.DescribeOldPassword, control, local, getUsers, remoting.On(h.Users.DescribeOldPassword)),
		row(code.ExplainACL, admin, local, getUsers, withBody(h.Users.Explain)),

		// Quotas.
		row(code.UpdateQuotas, control, masterOnly, byRules, withBody(h.Quotas.Update)).
			defining(inBody((*Subjects).quotas)),
		row(code.ListQuotas, control, local, byRules, h.Quotas.List),

		// The definitions that broker groups share.
		row(code.ExchangeDefinitions, inline, local, ownProof, h.Definitions.Exchange).
			membersOnly().whileReturning(),
		row(code.GetReconciliation, admin, preferMaster, byRules, h.Definitions.Report).
			whileReturning(),
		row(code.ForgetBrokerGroup, admin, masterOnly, byRules, h.Definitions.Forget).
			defining((*Subjects).forgottenGroup),
		row(code.JoinCluster, admin, masterOnly, superOnly, h.Definitions.Join).
			changing((*Subjects).joinedCluster),

		// The retirement of a group.
		row(code.SetRetirement, admin, masterOnly, byRules, withBody(h.Retirement.Set)).
			changing((*Subjects).retirement),
		row(code.GetRetirement, admin, local, byRules, h.Retirement.Get),
		row(code.ListLightQueues, admin, local, byRules, h.Retirement.ListLightQueues),
		row(code.FetchDedupWindow, admin, masterOnly, memberOrSuper, withBody(h.Retirement.FetchWindow)).
			membersOnly(),
		row(code.TakeHandover, admin, local, memberOrSuper, h.Retirement.Take).
			membersOnly(),
		// An event would change the log, which a group that leaves must keep as it is.
		row(code.LeaveCluster, admin, local, byRules, h.Retirement.Leave).
			logged(),

		// Backups.
		row(code.BeginBackup, admin, local, superOnly, withOptionalBody(h.Backup.Begin)).
			logged(),
		row(code.ReadBackup, admin, local, superOnly, withBody(h.Backup.Read)),
		row(code.EndBackup, admin, local, superOnly, withBody(h.Backup.End)),

		// The messages that castor site rejoin has saved.
		row(code.ListSavedFiles, admin, local, superOnly, h.Saved.List),
		row(code.ReadSavedFile, admin, local, superOnly, withBody(h.Saved.Read)),
		row(code.SettleSavedFiles, admin, local, superOnly, withBody(h.Saved.Settle)).
			changing(inBody((*Subjects).settledFiles)),
		row(code.StoreSavedMessage, admin, masterOnly, superOnly, h.Saved.Store),

		// Replication.
		row(code.ExchangeBrokerHAInfo, inline, local, replicaOnly, remoting.On(h.Replication.ExchangeHAInfo)).
			membersOnly().whileUnfit(),
		row(code.NotifyBrokerRoleChanged, inline, local, controllerOnly, remoting.On(h.Replication.RoleChanged)).
			membersOnly().whileUnfit(),
		row(code.HandOver, control, local, controllerOnly, remoting.On(h.Replication.HandOver)).
			membersOnly().whileUnfit(),
		row(code.FetchActingProgress, control, local, peerOnly, withBody(h.Replication.ActingProgress)).
			membersOnly(),
		row(code.FetchLogTail, control, local, memberOrSuper, withBody(h.Replication.LogTail)).
			membersOnly(),
		row(code.SyncGroupSettings, control, local, settingsPeer, h.Settings.Sync).
			membersOnly(),
		row(code.GetReplicaSettings, control, local, settingsPeer, h.Settings.Values).
			membersOnly().whileUnfit(),
		row(code.ReportReadings, admin, local, settingsPeer, h.Offsets.TakeReadings).
			membersOnly(),
		row(code.GetReplicaTime, inline, local, settingsPeer, h.Replication.ReplicaTime).
			membersOnly(),
		row(code.DismissConflicts, admin, local, byRules, h.Replication.DismissConflicts).
			changing((*Subjects).dismissedConflicts).whileUnfit(),
		row(code.FinishUpgrade, admin, local, byRules, withBody(h.Replication.FinishUpgrade)).
			changing((*Subjects).formatLevel),
		row(code.GetBrokerHAStatus, admin, local, byRulesOrMember, h.Replication.Status).
			whileReturning().whileUnfit(),
		row(code.GetBrokerEpochCache, admin, local, byRulesOrMember, h.Replication.EpochCache).
			whileReturning().whileUnfit(),
	}
}
