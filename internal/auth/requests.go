package auth

import "github.com/castor-mq/castor/remoting/code"

// NeedsOf returns what a request needs, which the caller must not change. A broker applies that to
// what it receives, and a proxy to what it sends on, for both of its protocols.
//
// A request without a row is refused. The broker's routes decide those that rules alone do not, such as
// the requests between servers and the management of users.
func NeedsOf(rc code.Request) *Needs {
	if n := needsByCode[rc]; n != nil {
		return n
	}
	return &undefined
}

var undefined Needs

// These are the needs that several requests have, or that do not fit into a row.
var (
	send        = &Needs{Actions: Pub, Topic: []string{"b", "topic"}, LMQs: true}
	reply       = &Needs{Reply: true, LMQs: true}
	consume     = &Needs{Actions: Sub, Topic: []string{"topic"}, Groups: []string{"consumerGroup"}, Lasting: true}
	acknowledge = &Needs{Actions: Sub, Topic: []string{"topic"}, Groups: []string{"consumerGroup"}, Receipt: true}
	pull        = &Needs{Actions: Sub, Topic: consume.Topic, Groups: consume.Groups, Lasting: true, Browsing: true}
	getStats    = onGroups(Get, "consumerGroup").and(inList("topicList", Topic))
	// As on Apache RocketMQ, monitors need no rule for these.
	anyUser = &Needs{AnyUser: true}

	sendBack        = onGroups(Sub, "group").on(MessageNeeds{OffsetField: "offset", GroupField: "group"})
	consumeDirectly = onGroups(Sub, "consumerGroup").on(MessageNeeds{GroupField: "consumerGroup"})
	resumeCheck     = onGroups(Update).on(MessageNeeds{Transaction: true})
	viewMessage     = (&Needs{Actions: Sub | Get}).on(MessageNeeds{OffsetField: "offset"})
	endTransaction  = (&Needs{Actions: Pub}).on(MessageNeeds{OffsetField: "commitLogOffset", Transaction: true})
)

var needsByCode = map[code.Request]*Needs{
	// Routes. A proxy serves them in place of a name server.
	code.GetRouteInfoByTopic: onTopic(Describe),

	// Messages.
	code.SendMessage:         send,
	code.SendMessageV2:       send,
	code.SendBatchMessage:    send,
	code.PullMessage:         pull,
	code.LitePullMessage:     consume,
	code.ConsumerSendMsgBack: sendBack,
	code.SendReplyMessage:    reply,
	code.SendReplyMessageV2:  reply,
	code.RecallMessage:       onTopic(Pub),
	code.QueryMessage:        onTopic(Sub | Get),
	code.ViewMessageByID:     viewMessage,

	// Transactions.
	code.EndTransaction:         endTransaction,
	code.ResumeCheckHalfMessage: resumeCheck,

	// POP.
	code.PopMessage:                 consume,
	code.AckMessage:                 acknowledge,
	code.BatchAckMessage:            {Actions: Sub, More: inBody(batchAckResources)},
	code.ChangeMessageInvisibleTime: acknowledge,
	code.KeepConsumer:               consume,
	code.PeekMessage:                consume,
	code.Notification:               consume,
	code.PollingInfo:                onGroups(Sub|Get, "consumerGroup"),

	// Lite topics.
	code.PopLiteMessage:      consume,
	code.LiteSubscriptionCtl: {Actions: Sub, More: inBody(liteResources), Lasting: true},

	// Offsets.
	code.UpdateConsumerOffset:    onTopic(Sub|Update, "consumerGroup"),
	code.QueryConsumerOffset:     onGroups(Sub|Get, "consumerGroup"),
	code.GetMaxOffset:            onTopic(Describe),
	code.GetMinOffset:            onTopic(Describe),
	code.SearchOffsetByTimestamp: onTopic(Describe),
	code.GetEarliestMsgStoreTime: onTopic(Describe),

	// Clients.
	code.HeartBeat:                 {Actions: Sub, More: inBody(heartbeatResources), Session: true, Lasting: true},
	code.PrepareGroups:             {Actions: Sub, More: inBody(heartbeatResources)},
	code.UnregisterClient:          {Actions: Sub, More: inList("consumerGroup", Group)},
	code.GetConsumerListByGroup:    onGroups(Sub|Get, "consumerGroup"),
	code.CheckClientConfig:         {Actions: Sub, More: inBody(checkedGroup)},
	code.GetConsumerConnectionList: onGroups(Get, "consumerGroup"),
	code.GetProducerConnectionList: onCluster(Get),
	code.GetAllProducerInfo:        onCluster(Get),
	code.LockBatchMQ:               {Actions: Sub, More: inBody(lockResources)},
	code.UnlockBatchMQ:             {Actions: Sub, More: inBody(lockResources)},

	// Topics.
	code.UpdateAndCreateTopic:         onTopic(Create),
	code.UpdateAndCreateTopicList:     {Actions: Create, More: inBody(listedTopics)},
	code.UpdateAndCreateStaticTopic:   onTopic(Create),
	code.GetAllTopicConfig:            onCluster(Get | List),
	code.GetTopicStatsInfo:            onTopic(Get),
	code.DeleteTopicInBroker:          onTopic(Delete),
	code.DeleteTopicInBrokerList:      {Actions: Delete, More: inBody(deletedTopics)},
	code.EmptyTopic:                   onTopic(Delete),
	code.GetSystemTopicListFromBroker: onCluster(Get | List),
	code.GetTopicConfig:               onTopic(Get),

	// Groups.
	code.UpdateAndCreateSubscriptionGroup:     {Actions: Create, More: inBody(configuredGroup)},
	code.GetAllSubscriptionGroupConfig:        anyUser,
	code.DeleteSubscriptionGroup:              onGroups(Delete, "groupName"),
	code.DeleteSubscriptionGroupList:          {Actions: Delete, More: inBody(deletedGroups)},
	code.UpdateAndCreateSubscriptionGroupList: {Actions: Create, More: inBody(listedGroups)},
	code.GetSubscriptionGroupConfig:           onGroups(Sub|Get, "group"),
	code.UpdateAndGetGroupForbidden:           onTopic(Update, "group"),

	// Undoing deletions.
	code.ListDeletions:   anyUser,
	code.UndoDeletion:    {Actions: Delete, More: inBody(restoredResources)},
	code.EndSubscription: {Actions: Delete, More: inBody(unsubscribedGroup)},

	// The progress of groups.
	code.GetAllConsumerOffset:            onCluster(Get),
	code.GetAllDelayOffset:               onCluster(Get),
	code.GetConsumeStats:                 getStats,
	code.InvokeBrokerToResetOffset:       onTopic(Update, "group"),
	code.GetLastReset:                    {Actions: Get | Update, More: inBody(undoResources)},
	code.UndoReset:                       {Actions: Update, More: inBody(undoResources)},
	code.InvokeBrokerToGetConsumerStatus: onGroups(Get, "group"),
	code.QueryTopicConsumeByWho:          onTopic(Get),
	code.QueryConsumeTimeSpan:            onGroups(Get, "group"),
	code.GetConsumerRunningInfo:          onGroups(Get, "consumerGroup"),
	code.QueryCorrectionOffset:           onTopic(Get, "compareGroup"),
	code.ConsumeMessageDirectly:          consumeDirectly,
	code.CloneGroupOffset:                onGroups(Update, "srcGroup", "destGroup"),
	code.GetBrokerConsumeStats:           onCluster(Get),
	code.GetBacklogs:                     anyUser,
	code.GetSamples:                      anyUser,
	code.ListOwnTopics:                   anyUser,
	code.QueryTopicsByConsumer:           onGroups(Get, "group"),
	code.QuerySubscriptionByConsumer:     onGroups(Get, "group"),
	code.QueryAssignment:                 {Actions: Sub, More: inBody(assignmentResources)},
	code.SetMessageRequestMode:           {Actions: Update, More: inBody(modeResources)},
	code.GetAllMessageRequestMode:        onCluster(Get),
	code.PopRollback:                     onCluster(Update),
	code.CountUnackedPops:                getStats,

	// What has become of messages.
	code.FindMessages:    anyUser,
	code.GetDeadLetters:  anyUser,
	code.MarkDeadLetters: {Actions: Sub | Update, More: inBody(markedGroup)},
	code.GetMissed:       anyUser,
	code.DismissMissed:   anyUser,

	// Lite topics.
	code.GetBrokerLiteInfo:   onCluster(Get),
	code.GetParentTopicInfo:  onTopic(Get),
	code.GetLiteTopicInfo:    {Actions: Get, Topic: []string{"parentTopic"}},
	code.GetLiteClientInfo:   onGroups(Get, "group"),
	code.GetLiteGroupInfo:    onGroups(Get, "group"),
	code.TriggerLiteDispatch: onGroups(Update, "group"),

	// Timers.
	code.GetTimerCheckPoint:   onCluster(Get),
	code.GetTimerMetrics:      onCluster(Get),
	code.ListPendingTimers:    {Actions: Get, More: topicInBody},
	code.ListOpenTransactions: {Actions: Get, More: topicInBody},
	code.SwitchTimerEngine:    onCluster(Update),

	// The broker itself.
	code.UpdateBrokerConfig:          onCluster(Update),
	code.GetBrokerConfig:             onCluster(Get),
	code.GetBrokerRuntimeInfo:        anyUser,
	code.GetHistory:                  anyUser,
	code.GetAlertConditions:          onCluster(Get),
	code.ReportMirror:                {Actions: Create, More: mirrorGroup},
	code.CleanExpiredConsumeQueue:    onCluster(Update),
	code.ViewBrokerStatsData:         onCluster(Get),
	code.CleanUnusedTopic:            onCluster(Update),
	code.QueryConsumeQueue:           onTopic(Get).and(inList("consumerGroup", Group)),
	code.DeleteExpiredCommitLog:      onCluster(Update),
	code.CheckRocksDBCQWriteProgress: onCluster(Get),
	code.ExportRocksDBConfigToJSON:   onCluster(Get),

	// Proxies.
	code.ListProxies: onCluster(Get),

	// Cold storage.
	code.GiveUpColdObject:    onCluster(Update),
	code.TakeOverColdObjects: onCluster(Update),

	// Cold reads.
	code.UpdateColdDataFlowCtrConfig: onCluster(Update),
	code.RemoveColdDataFlowCtrConfig: onCluster(Update),
	code.GetColdDataFlowCtrInfo:      onCluster(Get),
	code.SetCommitLogReadMode:        onCluster(Update),

	// Quotas.
	code.UpdateQuotas: onCluster(Update),
	code.ListQuotas:   onCluster(Get),

	// The definitions that broker groups share.
	code.GetReconciliation: anyUser,
	code.ForgetBrokerGroup: onCluster(Update),

	// The retirement of a group.
	code.SetRetirement:   onCluster(Update),
	code.GetRetirement:   onCluster(Get),
	code.ListLightQueues: onCluster(Get),
	code.LeaveCluster:    onCluster(Update),

	// Replication.
	code.DismissConflicts:    onCluster(Update),
	code.FinishUpgrade:       onCluster(Update),
	code.GetBrokerHAStatus:   onCluster(Get),
	code.GetBrokerEpochCache: onCluster(Get),
}
