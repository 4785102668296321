package rocketmq

import "github.com/castor-mq/castor/message"

// Names of properties, beside those of package message (Java: MessageConst).
const (
	PropMinOffset     = "MIN_OFFSET"
	PropMaxOffset     = "MAX_OFFSET"
	PropPriority      = "_SYS_MSG_PRIORITY_"
	PropBornHost      = "__BORNHOST"
	PropBornTimestamp = "BORN_TIMESTAMP"
	PropTraceContext  = "TRACE_CONTEXT"
	PropLiteTopic     = "__LITE_TOPIC"
	PropMultiOffsets  = "INNER_MULTI_QUEUE_OFFSET" // It lists the offsets in the LMQs that a record names.

	PropTransactionID     = "__transactionId__" // It repeats the unique key of a half message.
	PropTransactionChecks = "TRANSACTION_CHECK_TIMES"
	PropCheckImmunity     = "CHECK_IMMUNITY_TIME_IN_SECONDS"

	PropTimerDueMs     = "TIMER_DUE_MS"      // It is set if a Java broker put the timer into a longer slot.
	PropTimerEra       = "TIMER_CLOCK_ERA"   // It is the clock era of a message that was sent with a delay.
	PropTimerDeleteKey = "TIMER_DEL_UNIQKEY" // It makes a message a request to cancel that timer.
	PropTimerWeight    = "TIMER_WEIGHT"      // It is the size of the timer that a cancellation names.
	PropTimerEnqueueMs = "TIMER_ENQUEUE_MS"
	PropTimerDequeueMs = "TIMER_DEQUEUE_MS"
	PropTimerRollTimes = "TIMER_ROLL_TIMES"

	// PropStartDeliverTime is the name that ons-client has for TIMER_DELIVER_MS.
	PropStartDeliverTime = "__STARTDELIVERTIME"

	PropFirstPopTime = "1ST_POP_TIME"
	PropOriginGroup  = "ORIGIN_GROUP"
	PropPopOrigin    = "CASTOR_POP_ORIGIN" // It names the lease that a retry copy replaces.

	// PropOwner is the limits.Owner key of the user that sent a timer or a half message.
	PropOwner = "CASTOR_OWNER"
	// PropGroup is the consumer group in whose name a user has put a message into a retry topic, and
	// PropClaimed is set if the message's origin is only that user's word. See OwnerOf.
	PropGroup   = "CASTOR_GROUP"
	PropClaimed = "CASTOR_CLAIMED"

	// PropHandover names the outbox that a message came from, or describes a step of a retirement.
	PropHandover      = "CASTOR_HANDOVER"
	PropHandoverDueMs = "CASTOR_HANDOVER_DUE_MS" // It is the due time of a message in an outbox.

	// PropAttempts is described at Attempts.
	PropAttempts = "CASTOR_ATTEMPTS"
	// PropUndeliverable marks a dead letter that its consumer's gRPC client could not take.
	PropUndeliverable = "CASTOR_UNDELIVERABLE"

	// PropCompactionDelete, if true, makes a message in a compacted topic delete its key.
	PropCompactionDelete = "COMPACTION_DELETE"

	// PropSavedOffset is the queue offset of the original, in the copy of a saved message. See FlagSaved.
	PropSavedOffset = "CASTOR_SAVED_OFFSET"

	PropMirrorOrigin   = "MIRROR_ORIGIN"
	PropMirrorBornTime = "MIRROR_BORN_TIME"
)

// Access says who may set a property, and who sees it. Remoting consumers see all that are stored.
type Access uint8

const (
	// ByUser properties are set by any producer, and seen by any consumer.
	ByUser Access = iota
	// ByClient properties are set by remoting clients and servers. gRPC users neither set nor see them.
	ByClient
	// ByBroker is like ByClient, but a broker removes the property from what a client sends.
	ByBroker
)

// Property is a row of Properties. Every copy that DroppedBy does not name keeps the property.
type Property struct {
	Access    Access
	DroppedBy Copy
}

const (
	// sentAgain holds the copies that arrive as a client's send. They must drop every property that
	// would make a broker hold them back.
	sentAgain = Escape | Resend | Mirror
	// byTools holds the copies that are new messages, without the history of the original.
	byTools = Resend | Mirror
)

// Properties lists the properties that have a meaning. Any other is ByUser, and kept by all copies.
var Properties = map[string]Property{
	message.PropKeys:        {ByClient, 0},
	message.PropTags:        {ByClient, 0},
	message.PropUniqueKey:   {ByClient, 0},
	message.PropShardingKey: {ByUser, 0},
	message.PropWait:        {ByClient, byTools},
	PropPriority:            {ByClient, 0},
	PropBornHost:            {ByClient, 0},
	PropBornTimestamp:       {ByClient, 0},
	PropTraceContext:        {ByUser, 0},
	PropCompactionDelete:    {ByUser, 0},
	PropMinOffset:           {ByClient, 0},
	PropMaxOffset:           {ByClient, 0},

	message.PropCRC32:       {ByBroker, ^Copy(0)},
	message.PropMsgRegion:   {ByBroker, byTools},
	message.PropTraceOn:     {ByBroker, byTools},
	message.PropCluster:     {ByBroker, byTools},
	message.PropRealTopic:   {ByBroker, sentAgain | Retry | Handover},
	message.PropRealQueueID: {ByBroker, sentAgain | Retry | Handover},
	PropHandover:            {ByBroker, ^Copy(0)},
	PropHandoverDueMs:       {ByBroker, ^Replay},
	PropOwner:               {ByBroker, sentAgain | Retry | PopRetry | Transaction},

	// A broker replaces these two in what a user sends to the topics of a group. Other brokers and tools
	// pass them on in their sends.
	PropGroup:   {ByClient, Retry | PopRetry | Resend},
	PropClaimed: {ByClient, Retry | PopRetry},

	message.PropDelay:             {ByClient, sentAgain | Retry | DeadLetter | DelayDelivery},
	message.PropRetryTopic:        {ByClient, Retry | Resend},
	message.PropOriginMessageID:   {ByClient, Retry},
	message.PropDLQOriginTopic:    {ByClient, Retry | DeadLetter | Resend},
	message.PropDLQOriginID:       {ByClient, Retry | DeadLetter | Resend},
	PropAttempts:                  {ByClient, Retry | DeadLetter | Resend},
	PropUndeliverable:             {ByClient, Retry | DeadLetter | Resend},
	message.PropReconsumeTime:     {ByClient, Resend},
	message.PropMaxReconsumeTimes: {ByClient, Resend},
	"CONSUME_START_TIME":          {ByClient, Resend},

	message.PropTransaction:   {ByClient, sentAgain},
	message.PropProducerGroup: {ByClient, Mirror},
	PropTransactionID:         {ByUser, Half | Resend},
	PropTransactionChecks:     {ByUser, Half | Transaction | byTools},
	PropCheckImmunity:         {ByUser, 0},

	message.PropTimerDelaySec:  {ByClient, sentAgain | Retry | DelayDelivery},
	message.PropTimerDelayMs:   {ByClient, sentAgain | Retry | DelayDelivery},
	message.PropTimerDeliverMs: {ByClient, sentAgain | Retry | DelayDelivery},
	message.PropTimerOutMs:     {ByClient, sentAgain | Handover},
	PropTimerDeleteKey:         {ByClient, sentAgain},
	PropTimerDueMs:             {ByBroker, sentAgain | TimerAdoption | Handover},
	PropTimerEra:               {ByBroker, sentAgain | TimerAdoption | TimerDelivery | Handover},
	PropTimerEnqueueMs:         {ByClient, byTools | TimerAdoption | TimerDelivery},
	PropTimerDequeueMs:         {ByClient, byTools | TimerAdoption | TimerDelivery},
	PropTimerRollTimes:         {ByClient, byTools | TimerRoll},
	PropTimerWeight:            {ByUser, Resend},
	"TIMER_DELAY_LEVEL":        {ByClient, Resend},
	PropStartDeliverTime:       {ByUser, sentAgain},

	message.PropPopCK: {ByBroker, byTools | PopDelivery},
	PropFirstPopTime:  {ByClient, PopRetry | Resend},
	PropOriginGroup:   {ByClient, PopRetry},
	PropPopOrigin:     {ByClient, sentAgain | Retry | PopRetry | PopDelivery},

	// The copy of a packed batch takes one queue offset. Brokers refuse the next two in a send.
	message.PropInnerNum:      {ByUser, sentAgain | Retry | PopRetry | Handover},
	message.PropInnerBase:     {ByUser, sentAgain | Retry | PopRetry | Handover},
	message.PropMultiDispatch: {ByUser, 0},
	PropLiteTopic:             {ByClient, 0},
	PropMultiOffsets:          {ByClient, byTools},
	PropSavedOffset:           {ByClient, byTools},
	PropMirrorOrigin:          {ByUser, Mirror},
	PropMirrorBornTime:        {ByUser, 0},

	message.PropMsgType:       {ByClient, 0},
	message.PropCorrelationID: {ByClient, 0},
	message.PropReplyToClient: {ByClient, 0},
	message.PropPushReplyTime: {ByClient, 0},

	// Apache's proxy also reserves these names.
	"TTL": {ByClient, 0}, "ARRIVE_TIME": {ByClient, 0}, "BUYER_ID": {ByClient, 0}, "DUP_INFO": {ByClient, 0},
	"TRANSFER_FLAG": {ByClient, 0}, "CORRECTION_FLAG": {ByClient, 0}, "MQ2_FLAG": {ByClient, 0},
	"POP_CK_OFFSET": {ByClient, 0}, "TRAN_PREPARED_QUEUE_OFFSET": {ByClient, 0}, "INSTANCE_ID": {ByClient, 0},
	"EXTEND_UNIQ_INFO": {ByClient, 0},
}
