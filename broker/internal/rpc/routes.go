package rpc

import (
	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// route says where a request code is served, who may send it, and which handler serves it. What rules
// must allow the sender is in the table of auth.NeedsOf, which proxies apply too.
type route struct {
	code       code.Request
	lane       laneID
	placement  placement
	permission permission
	serve      ServeFunc
}

// clientRoutes lists the requests of producers and consumers.
func (h *Handlers) clientRoutes() []route {
	return []route{
		// Messages.
		{code.SendMessage, inline, masterOnly, byRules, remoting.On(h.Send.Send)},
		{code.SendMessageV2, inline, masterOnly, byRules, remoting.On(h.Send.Send)},
		{code.SendBatchMessage, inline, masterOnly, byRules, remoting.On(h.Send.Send)},
		{code.PullMessage, inline, localFirst, byRules, remoting.On(h.Pull.Pull)},
		{code.LitePullMessage, inline, localFirst, byRules, remoting.On(h.Pull.Pull)},
		{code.ConsumerSendMsgBack, inline, masterOnly, byRules, remoting.On(h.Send.SendBack)},
		{code.SendReplyMessage, inline, localFirst, byRules, remoting.On(h.Send.Reply)},
		{code.SendReplyMessageV2, inline, localFirst, byRules, remoting.On(h.Send.Reply)},
		{code.RecallMessage, inline, masterOnly, byRules, remoting.On(h.Timers.Recall)},
		{code.QueryMessage, query, preferMasterOnce, byRules, remoting.On(h.Store.QueryByKey)},
		{code.ViewMessageByID, query, preferMaster, byRules, remoting.On(h.Store.ViewMessage)},

		// Transactions.
		{code.EndTransaction, inline, masterOnly, byRules, remoting.On(h.Transactions.End)},
		{code.ResumeCheckHalfMessage, admin, masterOnly, change, remoting.On(h.Transactions.Resume)},

		// POP.
		{code.PopMessage, inline, masterPoll, byRules, remoting.On(h.Pop.Pop)},
		{code.AckMessage, inline, masterOnly, byRules, remoting.On(h.Pop.Ack)},
		{code.BatchAckMessage, parsed, masterOnly, byRules, h.Pop.BatchAck},
		{code.ChangeMessageInvisibleTime, inline, masterOnly, byRules, remoting.On(h.Pop.ChangeInvisible)},
		{code.KeepConsumer, inline, masterOnly, byRules, remoting.On(h.Pop.Keep)},
		{code.PeekMessage, inline, masterOnly, byRules, remoting.On(h.Pop.Peek)},
		{code.Notification, inline, masterPoll, byRules, remoting.On(h.Pop.Notify)},
		{code.PollingInfo, inline, masterOnly, byRules, remoting.On(h.Pop.PollingInfo)},

		// Lite topics.
		{code.PopLiteMessage, inline, masterPoll, byRules, remoting.On(h.Lite.Pop)},
		{code.LiteSubscriptionCtl, parsed, masterOnly, byRules, h.Lite.Subscribe},

		// Offsets.
		{code.UpdateConsumerOffset, inline, masterUnlessAway, byRules, remoting.On(h.Offsets.Commit)},
		{code.QueryConsumerOffset, inline, masterUnlessAway, byRules, remoting.On(h.Offsets.Query)},
		{code.GetMaxOffset, inline, masterUnlessAway, byRules, remoting.On(h.Offsets.Max)},
		{code.GetMinOffset, inline, localUnlessJoining, byRules, remoting.On(h.Offsets.Min)},
		{code.SearchOffsetByTimestamp, query, localUnlessJoining, byRules, remoting.On(h.Offsets.Search)},
		{code.GetEarliestMsgStoreTime, query, localUnlessJoining, byRules, remoting.On(h.Offsets.EarliestTime)},

		// Clients.
		{code.HeartBeat, parsed, local, byRules, remoting.On(h.Clients.Heartbeat)},
		{code.PrepareGroups, admin, masterOnly, byRules, h.Clients.PrepareGroups},
		{code.UnregisterClient, inline, local, byRules, remoting.On(h.Clients.Unregister)},
		// Consumers that saw different member lists would claim the same queues.
		{code.GetConsumerListByGroup, inline, masterUnlessAway, byRules, remoting.On(h.Clients.ConsumerIDs)},
		{code.CheckClientConfig, parsed, local, byRules, h.Clients.CheckConfig},
		{code.GetConsumerConnectionList, admin, wholeGroup, byRules, remoting.On(h.Clients.Consumers)},
		{code.GetProducerConnectionList, admin, wholeGroup, byRules, remoting.On(h.Clients.Producers)},
		{code.GetAllProducerInfo, admin, wholeGroup, byRules, h.Clients.AllProducers},
		{code.LockBatchMQ, parsed, masterOnly, byRules, remoting.On(h.Locks.Lock)},
		{code.UnlockBatchMQ, parsed, masterOnly, byRules, remoting.On(h.Locks.Unlock)},
	}
}

// adminRoutes lists the requests of tools, controllers and other replicas.
func (h *Handlers) adminRoutes() []route {
	return []route{
		// Topics.
		{code.UpdateAndCreateTopic, admin, masterOnly, creation, remoting.On(h.Topics.Update)},
		{code.UpdateAndCreateTopicList, admin, masterOnly, creation, remoting.On(h.Topics.UpdateList)},
		{code.UpdateAndCreateStaticTopic, admin, masterOnly, creation, remoting.On(h.Topics.UpdateStatic)},
		{code.GetAllTopicConfig, admin, preferMaster, byRules, remoting.On(h.Topics.List)},
		{code.GetTopicStatsInfo, admin, preferMaster, byRules, remoting.On(h.Store.TopicStats)},
		{code.DeleteTopicInBroker, admin, masterOnly, change, remoting.On(h.Topics.Delete)},
		{code.DeleteTopicInBrokerList, deletion, masterOnly, change, h.Deletions.Topics},
		{code.EmptyTopic, admin, masterOnly, change, remoting.On(h.Topics.Empty)},
		{code.GetSystemTopicListFromBroker, admin, local, byRules, h.Topics.ListSystem},
		{code.GetTopicConfig, admin, preferMaster, byRules, remoting.On(h.Topics.Get)},

		// Groups.
		{code.UpdateAndCreateSubscriptionGroup, admin, masterOnly, groupCreation, h.Groups.Update},
		{code.GetAllSubscriptionGroupConfig, admin, preferMaster, byRules, remoting.On(h.Groups.List)},
		{code.DeleteSubscriptionGroup, admin, masterOnly, change, remoting.On(h.Groups.Delete)},
		{code.DeleteSubscriptionGroupList, deletion, masterOnly, change, h.Deletions.Groups},
		{code.UpdateAndCreateSubscriptionGroupList, admin, masterOnly, groupsCreation, h.Groups.UpdateList},
		{code.GetSubscriptionGroupConfig, admin, preferMaster, creatingRead, remoting.On(h.Groups.Get)},
		{code.UpdateAndGetGroupForbidden, admin, masterOnly, change, remoting.On(h.Groups.Forbidden)},

		// Undoing deletions.
		{code.ListDeletions, admin, masterOnly, byRules, h.Undelete.List},
		{code.UndoDeletion, admin, masterOnly, change, h.Undelete.Undo},
		{code.EndSubscription, admin, masterOnly, change, h.Undelete.Unsubscribe},

		// The progress of groups.
		{code.GetAllConsumerOffset, admin, preferMaster, byRules, h.Store.ConsumerOffsets},
		{code.GetAllDelayOffset, admin, local, byRules, h.Store.DelayOffsets},
		{code.GetConsumeStats, admin, wholeGroupOnMaster, byRules, remoting.On(h.Progress.Group)},
		{code.InvokeBrokerToResetOffset, admin, masterOnly, change, remoting.On(h.Reset.Reset)},
		{code.GetLastReset, admin, masterOnly, byRules, h.Reset.Last},
		{code.UndoReset, admin, masterOnly, change, h.Reset.Undo},
		{code.InvokeBrokerToGetConsumerStatus, admin, wholeGroup, byRules, remoting.On(h.Relay.ConsumerStatus)},
		{code.QueryTopicConsumeByWho, admin, preferMaster, byRules, remoting.On(h.Progress.GroupsOfTopic)},
		{code.QueryConsumeTimeSpan, admin, preferMaster, byRules, remoting.On(h.Progress.TimeSpans)},
		{code.GetConsumerRunningInfo, admin, wholeGroup, byRules, remoting.On(h.Relay.RunningInfo)},
		{code.QueryCorrectionOffset, admin, local, byRules, remoting.On(h.Progress.Correction)},
		{code.ConsumeMessageDirectly, admin, wholeGroup, byRules, remoting.On(h.Relay.ConsumeDirectly)},
		{code.CloneGroupOffset, admin, masterOnly, change, remoting.On(h.Progress.Clone)},
		{code.GetBrokerConsumeStats, admin, wholeGroup, byRules, remoting.On(h.Progress.AllGroups)},
		{code.GetBacklogs, admin, preferMaster, byRules, h.Backlogs.Get},
		{code.ListOwnTopics, admin, local, byRules, h.Backlogs.OwnTopics},
		{code.QueryTopicsByConsumer, admin, preferMaster, byRules, remoting.On(h.Progress.TopicsOfGroup)},
		{code.QuerySubscriptionByConsumer, admin, wholeGroup, byRules, remoting.On(h.Clients.Subscription)},
		{code.QueryAssignment, admin, masterUnlessAway, byRules, h.Assignment.Query},
		{code.SetMessageRequestMode, admin, masterOnly, change, h.Groups.SetRequestMode},
		{code.GetAllMessageRequestMode, admin, local, byRules, h.Groups.RequestModes},
		{code.PopRollback, admin, local, change, h.Pop.Rollback},
		{code.CountUnackedPops, admin, masterOnly, byRules, remoting.On(h.Pending.CountPops)},

		// What has become of messages.
		{code.FindMessages, query, preferMaster, byRules, h.Find.Find},
		{code.GetDeadLetters, admin, preferMaster, byRules, h.Find.CountDeadLetters},
		{code.MarkDeadLetters, admin, masterOnly, change, h.Find.MarkDeadLetters},
		{code.GetMissed, admin, preferMaster, byRules, h.Missed.Get},
		{code.DismissMissed, admin, masterOnly, change, h.Missed.Dismiss},

		// Lite topics.
		{code.GetBrokerLiteInfo, admin, preferMaster, byRules, h.Lite.BrokerInfo},
		{code.GetParentTopicInfo, admin, preferMaster, byRules, remoting.On(h.Lite.ParentInfo)},
		{code.GetLiteTopicInfo, admin, preferMaster, byRules, remoting.On(h.Lite.TopicInfo)},
		{code.GetLiteClientInfo, admin, preferMaster, byRules, remoting.On(h.Lite.ClientInfo)},
		{code.GetLiteGroupInfo, admin, preferMaster, byRules, remoting.On(h.Lite.GroupInfo)},
		{code.TriggerLiteDispatch, admin, masterOnly, change, remoting.On(h.Lite.Dispatch)},

		// Timers.
		{code.GetTimerCheckPoint, admin, local, byRules, h.Timers.Checkpoint},
		{code.GetTimerMetrics, admin, local, byRules, h.Timers.Metrics},
		{code.ListPendingTimers, admin, local, byRules, h.Pending.ListTimers},
		{code.ListOpenTransactions, admin, local, byRules, h.Pending.ListTransactions},
		{code.SwitchTimerEngine, admin, local, change, remoting.On(h.Timers.SwitchEngine)},

		// The broker itself.
		{code.UpdateBrokerConfig, admin, local, change, h.Config.Update},
		{code.GetBrokerConfig, admin, local, byRules, h.Config.Get},
		{code.GetDiagnostics, admin, local, superAudited, diagnostics.Serve},
		{code.GetBrokerRuntimeInfo, admin, local, byRules, h.Status.Runtime},
		{code.GetHistory, admin, preferMaster, byRules, h.History.Get},
		{code.GetAlertConditions, admin, local, byRules, h.Status.AlertConditions},
		{code.ReportMirror, admin, local, byRules, h.Status.ReportMirror},
		{code.CleanExpiredConsumeQueue, admin, local, change, h.Store.CleanQueues},
		{code.ViewBrokerStatsData, admin, wholeGroupOnce, byRules, remoting.On(h.Status.StatsItem)},
		{code.CleanUnusedTopic, admin, masterOnly, change, h.Topics.CleanUnused},
		{code.QueryConsumeQueue, admin, local, byRules, remoting.On(h.Store.QueueUnits)},
		{code.DeleteExpiredCommitLog, admin, local, change, h.Store.CleanLog},
		{code.CheckRocksDBCQWriteProgress, admin, local, byRules, remoting.On(h.JavaStore.CheckRocksDB)},
		{code.ExportRocksDBConfigToJSON, admin, local, byRules, remoting.On(h.JavaStore.ExportRocksDB)},

		// Proxies.
		{code.AnnounceProxy, control, local, peerOnly, h.Proxies.Announce},
		{code.ListProxies, control, local, byRules, h.Proxies.List},

		// Cold storage.
		{code.GiveUpColdObject, admin, masterOnly, change, h.ColdStore.GiveUp},
		{code.TakeOverColdObjects, admin, masterOnly, change, h.ColdStore.TakeOver},

		// Cold reads.
		{code.UpdateColdDataFlowCtrConfig, admin, masterOnly, change, h.ColdReads.SetLimits},
		{code.RemoveColdDataFlowCtrConfig, admin, masterOnly, change, h.ColdReads.RemoveLimit},
		{code.GetColdDataFlowCtrInfo, admin, local, byRules, h.ColdReads.Info},
		{code.SetCommitLogReadMode, admin, local, change, remoting.On(h.ColdReads.SetReadMode)},

		// Users and their rules.
		{code.AuthCreateUser, control, masterOnly, updateUsers, remoting.On(h.Users.Put)},
		{code.AuthUpdateUser, control, masterOnly, updateUsers, remoting.On(h.Users.Put)},
		{code.AuthDeleteUser, control, masterOnly, updateUsers, remoting.On(h.Users.Delete)},
		{code.AuthGetUser, control, preferMaster, getUsers, remoting.On(h.Users.Get)},
		{code.AuthListUser, control, preferMaster, getUsers, remoting.On(h.Users.List)},
		{code.AuthCreateACL, control, masterOnly, updateUsers, remoting.On(h.Users.PutACL)},
		{code.AuthUpdateACL, control, masterOnly, updateUsers, remoting.On(h.Users.PutACL)},
		{code.AuthDeleteACL, control, masterOnly, updateUsers, remoting.On(h.Users.DeleteACL)},
		{code.AuthGetACL, control, preferMaster, getUsers, remoting.On(h.Users.GetACL)},
		{code.AuthListACL, control, preferMaster, getUsers, remoting.On(h.Users.ListACLs)},
		{code.CheckSuperUser, inline, local, signedBySuper, h.Users.Confirm},
		{code.ExplainACL, admin, local, getUsers, h.Users.Explain},

		// Quotas.
		{code.UpdateQuotas, control, masterOnly, change, h.Quotas.Update},
		{code.ListQuotas, control, local, byRules, h.Quotas.List},

		// The definitions that broker groups share.
		{code.ExchangeDefinitions, inline, local, ownProof, h.Definitions.Exchange},
		{code.GetReconciliation, admin, preferMaster, byRules, h.Definitions.Report},
		{code.ForgetBrokerGroup, admin, masterOnly, change, h.Definitions.Forget},
		{code.JoinCluster, admin, masterOnly, superAudited, h.Definitions.Join},

		// The retirement of a group.
		{code.SetRetirement, admin, masterOnly, change, h.Retirement.Set},
		{code.GetRetirement, admin, local, byRules, h.Retirement.Get},
		{code.ListLightQueues, admin, local, byRules, h.Retirement.ListLightQueues},
		{code.FetchDedupWindow, admin, masterOnly, memberOrSuper, h.Retirement.FetchWindow},
		{code.TakeHandover, admin, local, memberOrSuper, h.Retirement.Take},
		{code.LeaveCluster, admin, local, change, h.Retirement.Leave},

		// Backups.
		{code.BeginBackup, admin, local, superAudited, h.Backup.Begin},
		{code.ReadBackup, admin, local, superOnly, h.Backup.Read},
		{code.EndBackup, admin, local, superOnly, h.Backup.End},

		// The messages that castor site rejoin has saved.
		{code.ListSavedFiles, admin, local, superOnly, h.Saved.List},
		{code.ReadSavedFile, admin, local, superOnly, h.Saved.Read},
		{code.SettleSavedFiles, admin, local, superAudited, h.Saved.Settle},
		{code.StoreSavedMessage, admin, masterOnly, superOnly, h.Saved.Store},

		// Replication.
		{code.ExchangeBrokerHAInfo, inline, local, replicaOnly, remoting.On(h.Replication.ExchangeHAInfo)},
		{code.NotifyBrokerRoleChanged, inline, local, controllerOnly, remoting.On(h.Replication.RoleChanged)},
		{code.HandOver, control, local, controllerOnly, remoting.On(h.Replication.HandOver)},
		{code.FetchActingProgress, control, local, peerOnly, h.Replication.ActingProgress},
		{code.FetchLogTail, control, local, memberOrSuper, h.Replication.LogTail},
		{code.SyncGroupSettings, control, local, settingsPeer, h.Settings.Sync},
		{code.GetReplicaSettings, control, local, settingsPeer, h.Settings.Values},
		{code.ReportReadings, admin, local, settingsPeer, h.Offsets.TakeReadings},
		{code.GetReplicaTime, inline, local, settingsPeer, h.Replication.ReplicaTime},
		{code.DismissConflicts, admin, local, change, h.Replication.DismissConflicts},
		{code.FinishUpgrade, admin, local, change, h.Replication.FinishUpgrade},
		{code.GetBrokerHAStatus, admin, local, byRulesOrMember, h.Replication.Status},
		{code.GetBrokerEpochCache, admin, local, byRulesOrMember, h.Replication.EpochCache},
	}
}
