package conf

import "strings"

// LightQueues are the keys of light message queues (LMQ) and lite topics.
type LightQueues struct {
	// Keep statistics and metrics for each LMQ, instead of for all under the name %LMQ%.
	EnableLmqStats bool `conf:"enableLmqStats" default:"false" apply:"hot" scope:"group" harm:"none"`
	// Apply maxLmqConsumeQueueNum.
	EnableLmqQuota bool `conf:"enableLmqQuota" default:"false" apply:"hot" scope:"group"`
	// Number of LMQs and lite topics from which a message that would create another is refused.
	MaxLmqConsumeQueueNum int32 `conf:"maxLmqConsumeQueueNum" default:"20000" apply:"hot" scope:"group" harm:"lower"`
	// Number of subscriptions to lite topics, of all clients, from which further ones are refused.
	MaxLiteSubscriptionCount int64 `conf:"maxLiteSubscriptionCount" default:"100000" apply:"hot" scope:"group" harm:"lower"`
	// Milliseconds after which a silent client loses its subscriptions to lite topics.
	LiteSubscriptionCheckTimeoutMills int64 `conf:"liteSubscriptionCheckTimeoutMills" default:"180000" unit:"ms" apply:"hot" scope:"group"`
	// Milliseconds between two searches for expired lite topics.
	LiteTtlCheckInterval int64 `conf:"liteTtlCheckInterval" default:"120000" min:"1" unit:"ms" apply:"hot" scope:"group"`
	// Milliseconds for which a lite topic outlasts its last message, however short its expiration.
	MinLiteTTl int64 `conf:"minLiteTTl" default:"900000" min:"0" unit:"ms" apply:"hot" scope:"group" harm:"lower,deletes"`
}

// alwaysOn reports whether a key of Apache RocketMQ turns on a feature that needs no key here.
func alwaysOn(key, text string) bool {
	isLMQSwitch := key == "enableLmq" || key == "enableMultiDispatch"
	return isLMQSwitch && strings.EqualFold(strings.TrimSpace(text), "true")
}
