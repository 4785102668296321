package rocketmq

// VisibleSettings are the settings of both brokers whose values an application can notice.
var VisibleSettings = []string{
	"autoCreateSubscriptionGroup", "defaultMessageRequestMode", "enablePropertyFilter", "fileReservedTime",
	"flushDiskType", "maxMessageSize", "messageDelayLevel", "messageIndexEnable", "recallMessageEnable",
	"rejectTransactionMessage", "timerMaxDelaySec", "timerWheelEnable", "traceOn", "transactionCheckInterval",
	"transactionCheckMax", "transactionTimeOut",
}
