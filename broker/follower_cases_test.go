package broker

import (
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// requestsOfServers are the routes that neither clients nor tools use.
var requestsOfServers = []code.Request{
	code.ExchangeBrokerHAInfo, code.NotifyBrokerRoleChanged, code.HandOver, code.FetchActingProgress,
	code.FetchLogTail, code.SyncGroupSettings, code.GetReplicaSettings, code.GetReplicaTime, code.ReportReadings,
	code.ExchangeDefinitions, code.FetchDedupWindow, code.TakeHandover, code.AnnounceProxy,
	code.PrepareGroups, code.CheckSuperUser, code.DismissConflicts, code.KeepConsumer,
}

// The usual request names the things of a scene in every way that some route does.
const (
	usualFields = `topic=$T parentTopic=$T consumerGroup=$G group=$G groupName=$G compareGroup=$G srcGroup=$G
		destGroup=$N producerGroup=$P clientId=$C clientID=$C queueId=0 queueOffset=1 commitOffset=2 msgId=$M offset=$O
		defaultTopic=TBW102 defaultTopicQueueNums=1 sysFlag=0 flag=0 bornTimestamp=1 bornTime=0 delayLevel=1
		readQueueNums=2 writeQueueNums=2 perm=6 topicFilterType=SINGLE_TAG order=false maxMsgNums=1 maxMsgNum=1
		suspendTimeoutMillis=0 subVersion=0 invisibleTime=3600000 pollTime=0 initMode=0 key=key maxNum=1
		beginTimestamp=0 endTimestamp=9999999999999 timestamp=0 isForce=true isOrder=false username=$C subject=User:$C`
	usualBody = `{"topic":"$T","group":"$G","consumerGroup":"$G","groupName":"$G","clientId":"$C","key":"key",
		"mqSet":[{"topic":"$T","brokerName":"b","queueId":0}],"retryMaxTimes":3,"mode":"POP","groups":["$G"],
		"topicList":["$T"],"groupNameList":["$G"],"groupConfigList":[{"groupName":"$N"}],"password":"a-password",
		"topicConfigList":[{"topicName":"$N","readQueueNums":1,"writeQueueNums":1,"perm":6}],
		"strategyName":"AVG","messageModel":"CLUSTERING","subject":"Topic:$T"}`

	noBody   = "-"
	ruleBody = `{"subject":"User:$C","policies":[{"entries":[
		{"resource":"Topic:$T","actions":["Pub"],"decision":"Allow"}]}]}`
	liteBody = `{"subscriptionSet":[
		{"action":"PARTIAL_ADD","clientId":"$C","group":"$G","topic":"$T","liteTopicSet":["a"]}]}`
	replyFields = "properties=REPLY_TO_CLIENT\x01$C\x02"
)

// The reasons for intended differences.
const (
	ownProcess = "the request describes or changes the process that gets it"
	noCommit   = "clients also commit by a request every few seconds, and a pull must not wait for the master"
	noStore    = "a reply is pushed to its requester at once, and nothing reads the copy that a master stores"
)

func after(rc code.Request, fields, text string) func(*scene) {
	return func(s *scene) { s.do(rc, fields, text) }
}

var (
	afterReset = after(code.InvokeBrokerToResetOffset, "offset=0 "+adminext.ResetIDField+"=r", "")
	withUser   = after(code.AuthCreateUser, "", "")
)

func withRule(s *scene) {
	withUser(s)
	s.do(code.AuthCreateACL, "", ruleBody)
}

func withHalfMessage(s *scene) {
	s.send("TRAN_MSG", "true", "PGROUP", s.expand("$P"), "UNIQ_KEY", s.expand("$N"))
}

func withTimer(s *scene) { s.send("TIMER_DELAY_SEC", "3600", "UNIQ_KEY", s.expand("$N")) }

// afterPop pops the message at offset 1. $W is the time, $V the revive queue, and $H the handle.
func afterPop(s *scene) {
	r := s.do(code.PopMessage, "", "")
	at, _ := r.Ext("popTime")
	revive, _ := r.Ext("reviveQid")
	s.set("$W", at)
	s.set("$V", revive)
	s.set("$H", s.expand("1 $W 3600000 $V 0 b 0 1"))
}

// withLiteTopic makes $T a parent with the lite topic a, and $G its group.
func withLiteTopic(s *scene) {
	s.set("$T", s.expand("Lite$T"))
	s.set("$G", s.expand("Lite$G"))
	s.do(code.UpdateAndCreateTopic, "attributes=+message.type=LITE", "")
	s.do(code.UpdateAndCreateSubscriptionGroup, "", `{"groupName":"$G","attributes":{"+lite.bind.topic":"$T"}}`)
}

func withLiteConsumer(s *scene) {
	withLiteTopic(s)
	s.do(code.LiteSubscriptionCtl, "", liteBody)
	s.send("__LITE_TOPIC", "a")
}

// afterDeletion deletes $T. $H is the id of that deletion.
func afterDeletion(s *scene) {
	s.do(code.DeleteTopicInBroker, "", "")
	s.set("$H", s.master.deletions(s.expand("Topic:$T"))[0].ID)
}

// routeCases lists the requests that are not the usual one, and every intended difference.
var routeCases = []routeCase{
	{code: code.SendMessage},
	{code: code.SendMessage, name: "to a new topic", fields: "topic=$N"},
	{code: code.SendMessage, name: "to a wrong queue", fields: "queueId=99", want: code.InvalidParameter},
	{code: code.SendReplyMessage, fields: replyFields, answerDiffers: noStore, effectDiffers: noStore},
	{code: code.SendReplyMessageV2, fields: replyFields, answerDiffers: noStore, effectDiffers: noStore},
	{code: code.RecallMessage, before: withTimer, fields: "recallHandle=$H"},
	{code: code.ListPendingTimers, before: withTimer, body: "$T"},
	{code: code.ListOpenTransactions, before: withHalfMessage, body: "$T"},
	{
		code: code.EndTransaction, before: withHalfMessage,
		fields: "commitLogOffset=$O tranStateTableOffset=$Q commitOrRollback=8",
	},
	{code: code.ResumeCheckHalfMessage, before: withHalfMessage},

	{code: code.PullMessage},
	{code: code.PullMessage, name: "with a commit", fields: "sysFlag=1", effectDiffers: noCommit},
	{code: code.PullMessage, name: "of a new group", fields: "consumerGroup=$N sysFlag=4 subscription=*"},
	{
		code: code.PullMessage, name: "of a new group that waits", want: code.PullNotFound,
		fields: "consumerGroup=$N sysFlag=6 subscription=* queueOffset=3 suspendTimeoutMillis=4000",
	},
	{code: code.PullMessage, name: "after a reset", before: afterReset, want: code.PullOffsetMoved},
	{code: code.PullMessage, name: "beyond the end", fields: "queueOffset=99", want: code.PullOffsetMoved},
	{code: code.PullMessage, name: "of a missing topic", fields: "topic=$N", want: code.TopicNotExist},

	{code: code.PopMessage},
	{code: code.PopMessage, name: "of a new group that waits", fields: "consumerGroup=$N pollTime=4000", body: noBody},
	{code: code.AckMessage, before: afterPop, fields: "offset=1 extraInfo=$H"},
	{code: code.ChangeMessageInvisibleTime, before: afterPop, fields: "offset=1 extraInfo=$H"},
	{
		code: code.BatchAckMessage, before: afterPop,
		body: `{"brokerName":"b","acks":[{"b":"AQ==","c":"$G","t":"$T","it":3600000,"pt":$W,"r":"0","rq":$V,"so":1}]}`,
	},

	{code: code.LiteSubscriptionCtl, before: withLiteTopic, body: liteBody},
	{code: code.PopLiteMessage, before: withLiteConsumer},
	{code: code.GetParentTopicInfo, before: withLiteConsumer},
	{code: code.GetLiteTopicInfo, before: withLiteConsumer, fields: "liteTopic=a"},
	{code: code.GetLiteClientInfo, before: withLiteConsumer},
	{code: code.GetLiteGroupInfo, before: withLiteConsumer, fields: "liteTopic=a"},
	{code: code.TriggerLiteDispatch, before: withLiteConsumer},

	{
		code: code.HeartBeat, name: "of a new group",
		body: `{"clientID":"$C","consumerDataSet":[{"groupName":"$N","consumeType":"CONSUME_PASSIVELY"}]}`,
	},
	{code: code.UnregisterClient},
	{code: code.UnlockBatchMQ, before: after(code.LockBatchMQ, "", "")},

	{code: code.GetSubscriptionGroupConfig},
	{code: code.GetSubscriptionGroupConfig, name: "of a new group", fields: "group=$N"},
	{code: code.UpdateAndGetGroupForbidden, fields: "readable=false"},
	{code: code.InvokeBrokerToResetOffset, fields: "offset=0"},
	{code: code.GetLastReset, before: afterReset},
	{code: code.UndoReset, before: afterReset, body: `{"group":"$G","topic":"$T","id":"r"}`},
	{code: code.EndSubscription, body: `{"group":"$N","topic":"$T"}`},
	{code: code.ListDeletions, before: afterDeletion},
	{code: code.UndoDeletion, before: afterDeletion, body: `{"subject":"Topic:$T","id":"$H"}`},
	{code: code.GetDeadLetters, before: after(code.ConsumerSendMsgBack, "delayLevel=-1", ""), body: "$G"},
	{
		code: code.MarkDeadLetters, before: after(code.ConsumerSendMsgBack, "delayLevel=-1", ""),
		body: `{"group":"$G","ranges":[{"begin":0,"end":1,"state":"dismissed"}]}`,
	},
	{code: code.QueryConsumeQueue, fields: "index=0 count=3"},
	{code: code.ViewBrokerStatsData, fields: "statsName=TOPIC_PUT_NUMS statsKey=$T"},

	{code: code.AuthUpdateUser, before: withUser, body: `{"password":"another-password"}`},
	{code: code.AuthDeleteUser, before: withUser},
	{code: code.AuthGetUser, before: withUser},
	{code: code.AuthCreateACL, before: withUser, body: ruleBody},
	{code: code.AuthUpdateACL, before: withUser, body: ruleBody},
	{code: code.AuthDeleteACL, before: withRule},
	{code: code.AuthGetACL, before: withRule},
	{code: code.ExplainACL, before: withRule, body: `{"subject":"User:$C","resource":"Topic:$T","action":"Pub"}`},
	{code: code.UpdateQuotas, body: `[{"subject":"Topic:$T","limits":{"messagesIn":100}}]`},
	{code: code.ListQuotas, body: "Topic:"},

	{code: code.UpdateBrokerConfig, body: "transactionCheckMax=7"},
	{code: code.UpdateColdDataFlowCtrConfig, body: "$G=100"},
	{code: code.RemoveColdDataFlowCtrConfig, before: after(code.UpdateColdDataFlowCtrConfig, "", "$G=1"), body: "$G"},
	{code: code.SetCommitLogReadMode, fields: "READ_AHEAD_MODE=1"},
	{code: code.GetBrokerRuntimeInfo, answerDiffers: ownProcess},
	{code: code.GetAlertConditions, answerDiffers: ownProcess},
	{code: code.GetDiagnostics, body: "goroutines", answerDiffers: ownProcess},
	{code: code.BeginBackup, answerDiffers: ownProcess},
	{code: code.GetBrokerHAStatus, answerDiffers: ownProcess},
	{code: code.GetBrokerEpochCache, answerDiffers: ownProcess},
	{code: code.ReportMirror, body: `{"instance":"mirror"}`},
	{code: code.ListLightQueues, body: noBody},
	{code: code.FinishUpgrade, body: `{"level":5}`, want: code.SystemError},
	{code: code.SwitchTimerEngine, fields: "E_T=F"},
	{code: code.ExportRocksDBConfigToJSON, fields: "configType=topics"},
	{code: code.UpdateAndCreateStaticTopic, fields: "topic=$N", body: `{"bname":"b","topic":"$N","epoch":1,
		"scope":"__global__","totalQueues":1,"hostedQueues":{"0":[{"bname":"b","endOffset":-1}]}}`},

	// These need cold storage, another broker group or a running backup, so their refusals are compared.
	{code: code.GiveUpColdObject, want: code.SystemError},
	{code: code.TakeOverColdObjects, want: code.SystemError},
	{code: code.JoinCluster, want: code.InvalidParameter},
	{code: code.LeaveCluster, want: code.IllegalOperation},
	{code: code.ReadBackup, want: code.SystemError},
	{code: code.ReadSavedFile, want: code.InvalidParameter},
	{code: code.StoreSavedMessage, want: code.InvalidParameter},
}
