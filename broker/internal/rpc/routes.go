package rpc

import (
	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// route says where a request code is served, who may send it, and which handler serves it.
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
		{code.SendMessage, inline, masterOnly, pubMessage, remoting.On(h.Send.Send)},
		{code.SendMessageV2, inline, masterOnly, pubMessage, remoting.On(h.Send.Send)},
		{code.SendBatchMessage, inline, masterOnly, pubMessage, remoting.On(h.Send.Send)},
		{code.PullMessage, inline, localFirst, subQueue, remoting.On(h.Pull.Pull)},
		{code.LitePullMessage, inline, localFirst, subQueue, remoting.On(h.Pull.Pull)},
		{code.ConsumerSendMsgBack, inline, masterOnly, subRetry, remoting.On(h.Send.SendBack)},
		{code.SendReplyMessage, inline, localFirst, pubReply, remoting.On(h.Send.Reply)},
		{code.SendReplyMessageV2, inline, localFirst, pubReply, remoting.On(h.Send.Reply)},
		{code.RecallMessage, inline, masterOnly, pubTopic, remoting.On(h.Timers.Recall)},
		{code.QueryMessage, query, preferMasterOnce, readTopic, remoting.On(h.Store.QueryByKey)},
		{code.ViewMessageByID, query, preferMaster, readStored, remoting.On(h.Store.ViewMessage)},

		// Transactions.
		{code.EndTransaction, inline, masterOnly, pubTransaction, remoting.On(h.Transactions.End)},
		{code.ResumeCheckHalfMessage, admin, masterOnly, updateStored, remoting.On(h.Transactions.Resume)},

		// POP.
		{code.PopMessage, inline, masterPoll, subQueue, remoting.On(h.Pop.Pop)},
		{code.AckMessage, inline, masterOnly, subReceipt, remoting.On(h.Pop.Ack)},
		{code.BatchAckMessage, parsed, masterOnly, subReceipts, h.Pop.BatchAck},
		{code.ChangeMessageInvisibleTime, inline, masterOnly, subReceipt, remoting.On(h.Pop.ChangeInvisible)},
		{code.KeepConsumer, inline, masterOnly, subQueue, remoting.On(h.Pop.Keep)},
		{code.PeekMessage, inline, masterOnly, subQueue, remoting.On(h.Pop.Peek)},
		{code.Notification, inline, masterPoll, subQueue, remoting.On(h.Pop.Notify)},
		{code.PollingInfo, inline, masterOnly, readProgress, remoting.On(h.Pop.PollingInfo)},

		// Lite topics.
		{code.PopLiteMessage, inline, masterPoll, subQueue, remoting.On(h.Lite.Pop)},
		{code.LiteSubscriptionCtl, parsed, masterOnly, subLite, h.Lite.Subscribe},

		// Offsets.
		{code.UpdateConsumerOffset, inline, masterUnlessAway, commitOffset, remoting.On(h.Offsets.Commit)},
		{code.QueryConsumerOffset, inline, masterUnlessAway, readProgress, remoting.On(h.Offsets.Query)},
		{code.GetMaxOffset, inline, masterUnlessAway, describeTopic, remoting.On(h.Offsets.Max)},
		{code.GetMinOffset, inline, localUnlessJoining, describeTopic, remoting.On(h.Offsets.Min)},
		{code.SearchOffsetByTimestamp, query, localUnlessJoining, describeTopic, remoting.On(h.Offsets.Search)},
		{code.GetEarliestMsgStoreTime, query, localUnlessJoining, describeTopic, remoting.On(h.Offsets.EarliestTime)},

		// Clients.
		{code.HeartBeat, parsed, local, subHeartbeat, remoting.On(h.Clients.Heartbeat)},
		{code.PrepareGroups, admin, masterOnly, subGroups, h.Clients.PrepareGroups},
		{code.UnregisterClient, inline, local, subUnregister, remoting.On(h.Clients.Unregister)},
		// Consumers that saw different member lists would claim the same queues.
		{code.GetConsumerListByGroup, inline, masterUnlessAway, readProgress, remoting.On(h.Clients.ConsumerIDs)},
		{code.CheckClientConfig, parsed, local, subConfig, h.Clients.CheckConfig},
		{code.GetConsumerConnectionList, admin, wholeGroup, getConsumers, remoting.On(h.Clients.Consumers)},
		{code.GetProducerConnectionList, admin, wholeGroup, getCluster, remoting.On(h.Clients.Producers)},
		{code.GetAllProducerInfo, admin, wholeGroup, getCluster, h.Clients.AllProducers},
		{code.LockBatchMQ, parsed, masterOnly, subLocks, remoting.On(h.Locks.Lock)},
		{code.UnlockBatchMQ, parsed, masterOnly, subLocks, remoting.On(h.Locks.Unlock)},
	}
}

// adminRoutes lists the requests of tools, controllers and other replicas.
func (h *Handlers) adminRoutes() []route {
	return []route{
		// Topics.
		{code.UpdateAndCreateTopic, admin, masterOnly, createTopic, remoting.On(h.Topics.Update)},
		{code.UpdateAndCreateTopicList, admin, masterOnly, createTopics, remoting.On(h.Topics.UpdateList)},
		{code.UpdateAndCreateStaticTopic, admin, masterOnly, createTopic, remoting.On(h.Topics.UpdateStatic)},
		{code.GetAllTopicConfig, admin, preferMaster, listCluster, remoting.On(h.Topics.List)},
		{code.GetTopicStatsInfo, admin, preferMaster, getTopic, remoting.On(h.Store.TopicStats)},
		{code.DeleteTopicInBroker, admin, masterOnly, deleteTopic, remoting.On(h.Topics.Delete)},
		{code.DeleteTopicInBrokerList, deletion, masterOnly, deleteTopics, h.Deletions.Topics},
		{code.EmptyTopic, admin, masterOnly, deleteTopic, remoting.On(h.Topics.Empty)},
		{code.GetSystemTopicListFromBroker, admin, local, listCluster, h.Topics.ListSystem},
		{code.GetTopicConfig, admin, preferMaster, getTopic, remoting.On(h.Topics.Get)},

		// Groups.
		{code.UpdateAndCreateSubscriptionGroup, admin, masterOnly, createGroup, h.Groups.Update},
		{code.GetAllSubscriptionGroupConfig, admin, preferMaster, anyUser, remoting.On(h.Groups.List)},
		{code.DeleteSubscriptionGroup, admin, masterOnly, deleteGroup, remoting.On(h.Groups.Delete)},
		{code.DeleteSubscriptionGroupList, deletion, masterOnly, deleteGroups, h.Deletions.Groups},
		{code.UpdateAndCreateSubscriptionGroupList, admin, masterOnly, createGroups, h.Groups.UpdateList},
		{code.GetSubscriptionGroupConfig, admin, preferMaster, readGroup, remoting.On(h.Groups.Get)},
		{code.UpdateAndGetGroupForbidden, admin, masterOnly, updateGroup, remoting.On(h.Groups.Forbidden)},

		// Undoing deletions.
		{code.ListDeletions, admin, masterOnly, anyUser, h.Undelete.List},
		{code.UndoDeletion, admin, masterOnly, undoDeletion, h.Undelete.Undo},
		{code.EndSubscription, admin, masterOnly, unsubscribe, h.Undelete.Unsubscribe},

		// The progress of groups.
		{code.GetAllConsumerOffset, admin, preferMaster, getCluster, h.Store.ConsumerOffsets},
		{code.GetAllDelayOffset, admin, local, getCluster, h.Store.DelayOffsets},
		{code.GetConsumeStats, admin, wholeGroupOnMaster, getStats, remoting.On(h.Progress.Group)},
		{code.InvokeBrokerToResetOffset, admin, masterOnly, updateGroup, remoting.On(h.Reset.Reset)},
		{code.GetLastReset, admin, masterOnly, getReset, h.Reset.Last},
		{code.UndoReset, admin, masterOnly, undoReset, h.Reset.Undo},
		{code.InvokeBrokerToGetConsumerStatus, admin, wholeGroup, getGroup, remoting.On(h.Relay.ConsumerStatus)},
		{code.QueryTopicConsumeByWho, admin, preferMaster, getTopic, remoting.On(h.Progress.GroupsOfTopic)},
		{code.QueryConsumeTimeSpan, admin, preferMaster, getGroup, remoting.On(h.Progress.TimeSpans)},
		{code.GetConsumerRunningInfo, admin, wholeGroup, getConsumers, remoting.On(h.Relay.RunningInfo)},
		{code.QueryCorrectionOffset, admin, local, getCorrection, remoting.On(h.Progress.Correction)},
		{code.ConsumeMessageDirectly, admin, wholeGroup, subStored, remoting.On(h.Relay.ConsumeDirectly)},
		{code.CloneGroupOffset, admin, masterOnly, updateGroups, remoting.On(h.Progress.Clone)},
		{code.GetBrokerConsumeStats, admin, wholeGroup, getCluster, remoting.On(h.Progress.AllGroups)},
		{code.GetBacklogs, admin, preferMaster, anyUser, h.Backlogs.Get},
		{code.ListOwnTopics, admin, local, anyUser, h.Backlogs.OwnTopics},
		{code.QueryTopicsByConsumer, admin, preferMaster, getGroup, remoting.On(h.Progress.TopicsOfGroup)},
		{code.QuerySubscriptionByConsumer, admin, wholeGroup, getGroup, remoting.On(h.Clients.Subscription)},
		{code.QueryAssignment, admin, masterUnlessAway, subAssignment, h.Assignment.Query},
		{code.SetMessageRequestMode, admin, masterOnly, updateMode, h.Groups.SetRequestMode},
		{code.GetAllMessageRequestMode, admin, local, getCluster, h.Groups.RequestModes},
		{code.PopRollback, admin, local, updateCluster, h.Pop.Rollback},
		{code.CountUnackedPops, admin, masterOnly, getStats, remoting.On(h.Pending.CountPops)},

		// What has become of messages.
		{code.FindMessages, query, preferMaster, anyUser, h.Find.Find},
		{code.GetDeadLetters, admin, preferMaster, anyUser, h.Find.CountDeadLetters},
		{code.MarkDeadLetters, admin, masterOnly, markLetters, h.Find.MarkDeadLetters},
		{code.GetMissed, admin, preferMaster, anyUser, h.Missed.Get},
		{code.DismissMissed, admin, masterOnly, anyAudited, h.Missed.Dismiss},

		// Lite topics.
		{code.GetBrokerLiteInfo, admin, preferMaster, getCluster, h.Lite.BrokerInfo},
		{code.GetParentTopicInfo, admin, preferMaster, getTopic, remoting.On(h.Lite.ParentInfo)},
		{code.GetLiteTopicInfo, admin, preferMaster, getParent, remoting.On(h.Lite.TopicInfo)},
		{code.GetLiteClientInfo, admin, preferMaster, getGroup, remoting.On(h.Lite.ClientInfo)},
		{code.GetLiteGroupInfo, admin, preferMaster, getGroup, remoting.On(h.Lite.GroupInfo)},
		{code.TriggerLiteDispatch, admin, masterOnly, wakeGroup, remoting.On(h.Lite.Dispatch)},

		// Timers.
		{code.GetTimerCheckPoint, admin, local, getCluster, h.Timers.Checkpoint},
		{code.GetTimerMetrics, admin, local, getCluster, h.Timers.Metrics},
		{code.ListPendingTimers, admin, local, getPending, h.Pending.ListTimers},
		{code.ListOpenTransactions, admin, local, getPending, h.Pending.ListTransactions},
		{code.SwitchTimerEngine, admin, local, updateCluster, remoting.On(h.Timers.SwitchEngine)},

		// The broker itself.
		{code.UpdateBrokerConfig, admin, local, updateCluster, h.Config.Update},
		{code.GetBrokerConfig, admin, local, getCluster, h.Config.Get},
		{code.GetDiagnostics, admin, local, superAudited, diagnostics.Serve},
		{code.GetBrokerRuntimeInfo, admin, local, anyUser, h.Status.Runtime},
		{code.GetHistory, admin, preferMaster, anyUser, h.History.Get},
		{code.GetAlertConditions, admin, local, getCluster, h.Status.AlertConditions},
		{code.ReportMirror, admin, local, mirrorOnly, h.Status.ReportMirror},
		{code.CleanExpiredConsumeQueue, admin, local, updateCluster, h.Store.CleanQueues},
		{code.ViewBrokerStatsData, admin, wholeGroupOnce, getCluster, remoting.On(h.Status.StatsItem)},
		{code.CleanUnusedTopic, admin, masterOnly, updateCluster, h.Topics.CleanUnused},
		{code.QueryConsumeQueue, admin, local, getUnits, remoting.On(h.Store.QueueUnits)},
		{code.DeleteExpiredCommitLog, admin, local, updateCluster, h.Store.CleanLog},
		{code.CheckRocksDBCQWriteProgress, admin, local, getCluster, remoting.On(h.JavaStore.CheckRocksDB)},
		{code.ExportRocksDBConfigToJSON, admin, local, getCluster, remoting.On(h.JavaStore.ExportRocksDB)},

		// Proxies.
		{code.AnnounceProxy, control, local, peerOnly, h.Proxies.Announce},
		{code.ListProxies, control, local, getCluster, h.Proxies.List},

		// Cold storage.
		{code.GiveUpColdObject, admin, masterOnly, updateCluster, h.ColdStore.GiveUp},
		{code.TakeOverColdObjects, admin, masterOnly, updateCluster, h.ColdStore.TakeOver},

		// Cold reads.
		{code.UpdateColdDataFlowCtrConfig, admin, masterOnly, updateCluster, h.ColdReads.SetLimits},
		{code.RemoveColdDataFlowCtrConfig, admin, masterOnly, updateCluster, h.ColdReads.RemoveLimit},
		{code.GetColdDataFlowCtrInfo, admin, local, getCluster, h.ColdReads.Info},
		{code.SetCommitLogReadMode, admin, local, updateCluster, remoting.On(h.ColdReads.SetReadMode)},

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
		{code.UpdateQuotas, control, masterOnly, updateCluster, h.Quotas.Update},
		{code.ListQuotas, control, local, getCluster, h.Quotas.List},

		// The definitions that broker groups share.
		{code.ExchangeDefinitions, inline, local, ownProof, h.Definitions.Exchange},
		{code.GetReconciliation, admin, preferMaster, anyUser, h.Definitions.Report},
		{code.ForgetBrokerGroup, admin, masterOnly, updateCluster, h.Definitions.Forget},
		{code.JoinCluster, admin, masterOnly, superAudited, h.Definitions.Join},

		// The retirement of a group.
		{code.SetRetirement, admin, masterOnly, updateCluster, h.Retirement.Set},
		{code.GetRetirement, admin, local, getCluster, h.Retirement.Get},
		{code.ListLightQueues, admin, local, getCluster, h.Retirement.ListLightQueues},
		{code.FetchDedupWindow, admin, masterOnly, memberOrSuper, h.Retirement.FetchWindow},
		{code.TakeHandover, admin, local, memberOrSuper, h.Retirement.Take},
		{code.LeaveCluster, admin, local, updateCluster, h.Retirement.Leave},

		// Backups.
		{code.BeginBackup, admin, local, superAudited, h.Backup.Begin},
		{code.ReadBackup, admin, local, superOnly, h.Backup.Read},
		{code.EndBackup, admin, local, superOnly, h.Backup.End},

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
		{code.DismissConflicts, admin, local, updateCluster, h.Replication.DismissConflicts},
		{code.FinishUpgrade, admin, local, updateCluster, h.Replication.FinishUpgrade},
		{code.GetBrokerHAStatus, admin, local, getReplica, h.Replication.Status},
		{code.GetBrokerEpochCache, admin, local, getReplica, h.Replication.EpochCache},
	}
}
