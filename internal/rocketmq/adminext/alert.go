package adminext

import "time"

// The names of the rules in conf/prometheus/alerts.yml.
const (
	ProcessDown             = "CastorProcessDown"
	ProcessNotReady         = "CastorProcessNotReady"
	CertificateExpiring     = "CastorCertificateExpiring"
	CertificateInvalid      = "CastorCertificateInvalid"
	GroupRefusesSends       = "CastorGroupRefusesSends"
	ControllersHaveNoLeader = "CastorControllersHaveNoLeader"
	FloatingIPMisplaced     = "CastorFloatingIPMisplaced"
	ReplicaOutOfSync        = "CastorReplicaOutOfSync"
	SingleCopy              = "CastorSingleCopy"
	SiteBehind              = "CastorSiteBehind"
	ReplicaSlow             = "CastorReplicaSlow"
	ClockSkew               = "CastorClockSkew"
	FrequentElections       = "CastorFrequentElections"
	UncleanElection         = "CastorUncleanElection"
	DiskAlmostFull          = "CastorDiskAlmostFull"
	StoreUnusable           = "CastorStoreUnusable"
	ReplicasDiffer          = "CastorReplicasDiffer"
	ReplicaLacksSegments    = "CastorReplicaLacksSegments"
	DefinitionsUnchecked    = "CastorDefinitionsUnchecked"
	DefinitionConflict      = "CastorDefinitionConflict"
	ForeignBrokerGroup      = "CastorForeignBrokerGroup"
	SecondHistory           = "CastorSecondHistory"
	TwinReplica             = "CastorTwinReplica"
	SavedMessages           = "CastorSavedMessages"
	RetentionHeld           = "CastorRetentionHeld"
	MessageGivenUp          = "CastorMessageGivenUp"
	LogDamaged              = "CastorLogDamaged"
	ColdStorageFailing      = "CastorColdStorageFailing"
	ColdObjectLost          = "CastorColdObjectLost"
	ColdObjectArchived      = "CastorColdObjectArchived"
	ColdStorageUnchecked    = "CastorColdStorageUnchecked"
	ColdStorageDamage       = "CastorColdStorageDamage"
	ColdRetentionDiffers    = "CastorColdRetentionDiffers"
	ColdStorageBehind       = "CastorColdStorageBehind"
	SlowSends               = "CastorSlowSends"
	ConsumerLagging         = "CastorConsumerLagging"
	MessagesMissed          = "CastorMessagesMissed"
	MessagesExpiring        = "CastorMessagesExpiring"
	QueuesUnreadable        = "CastorQueuesUnreadable"
	SubscriptionsDiffer     = "CastorSubscriptionsDiffer"
	ClientIDShared          = "CastorClientIDShared"
	QueuesUnread            = "CastorQueuesUnread"
	OrderIgnored            = "CastorOrderIgnored"
	ConsumerFailing         = "CastorConsumerFailing"
	FilterFails             = "CastorFilterFails"
	DeadLetters             = "CastorDeadLetters"
	TransactionUndecided    = "CastorTransactionUndecided"
	TransactionsDiscarded   = "CastorTransactionsDiscarded"
	BacklogFillsDisk        = "CastorBacklogFillsDisk"
	KeptShareFilling        = "CastorKeptShareFilling"
	DeletionPending         = "CastorDeletionPending"
	CompactedTopicFull      = "CastorCompactedTopicFull"
	MetricsIncomplete       = "CastorMetricsIncomplete"
	MirrorStalled           = "CastorMirrorStalled"
	MirrorLagging           = "CastorMirrorLagging"
	MirrorLostMessages      = "CastorMirrorLostMessages"
)

// HasAddressKey is in the status of a replica that knows whether its host has the IP of
// groupAddress. The value is true or false.
const HasAddressKey = "hasGroupAddress"

// Thresholds of the rules that more than one program evaluates.
const (
	MaxDiskRatio = 0.8
	MaxLag       = 10 * time.Minute
)

// DetailSeparator precedes the second part of a Detail that has two.
const DetailSeparator = "\n"

// Condition is a case of a rule that a process finds in its own metrics.
type Condition struct {
	Name string `json:"name"`
	// Subject is a consumer group or a topic. It is empty if the condition concerns the process.
	Subject string  `json:"subject,omitempty"`
	Detail  string  `json:"detail,omitempty"` // Tells the cases of one subject apart.
	Value   float64 `json:"value,omitempty"`
	// Offline means that the subject is a consumer group without members.
	Offline bool `json:"offline,omitempty"`
	// Queues is set for QueuesUnreadable. With so many queues, all messages of the topic can be read.
	Queues int `json:"queues,omitempty"`
}

// Conditions is the response to GET_ALERT_CONDITIONS.
type Conditions struct {
	Conditions []Condition     `json:"conditions"`
	Processes  []ProcessReport `json:"processes,omitempty"`
	// Remarks raise no alert. Those named QuietLag and QuietMisses count the messages of a consumer group
	// in a topic. One named DeadLetters says that the group declines that alert.
	Remarks []Condition `json:"remarks,omitempty"`
}

// The names of remarks.
const (
	QuietLag    = "waiting"
	QuietMisses = "missed"
	// PendingAges counts the unconsumed messages whose age the broker has yet to read.
	PendingAges = "pendingAges"
)

// ProcessReport is the last that a broker has heard of a mirror or a proxy. It is also the body of
// REPORT_MIRROR, which a mirror sends to the brokers of both clusters.
type ProcessReport struct {
	Kind     string `json:"kind,omitempty"` // "mirror" or "proxy". The broker sets it.
	Instance string `json:"instance"`
	// Job is equal for the instances that copy the same topics between the same clusters. It
	// is empty for a proxy.
	Job        string      `json:"job"`
	UptimeMs   int64       `json:"uptimeMs"`
	Stopped    bool        `json:"stopped,omitempty"` // It is the last report of an orderly stop.
	Conditions []Condition `json:"conditions,omitempty"`
	AgeMs      int64       `json:"ageMs,omitempty"` // The broker sets it when it passes the report on.
	Proxy      *Proxy      `json:"proxy,omitempty"` // The announcement of a proxy.

	// These are a mirror's arguments for castor mirror status. Earlier mirrors and brokers leave them out.
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
	Topics string `json:"topics,omitempty"` // Those that may be stalled.
}

const (
	// MirrorGroup is the consumer group on which every mirror has rights.
	MirrorGroup = "CID_RMQ_SYS_MIRROR"
	// MirrorStatePrefix begins the names of the consumer groups in which mirrors keep their checkpoints.
	// Each broker group has its own, so they are no settings.
	MirrorStatePrefix = "castor-mirror-"
	// MaxMirrorReportSize bounds the body of REPORT_MIRROR in bytes.
	MaxMirrorReportSize = 256 << 10
	// MaxMirrorConditions bounds the conditions in it.
	MaxMirrorConditions = 1000
)

// LearnersField in the response to CONTROLLER_GET_SYNC_STATE_DATA is a JSON object. It lists by
// broker name the ids that never join the SyncStateSet.
const LearnersField = "castorLearners"

// PodsField in the same response is a JSON object that has a pod.Pod by broker name and id.
const PodsField = "castorPods"

// LostClientField in UNREGISTER_CLIENT means that a proxy has lost the client, which has not asked to leave.
const LostClientField = "castorLost"

// UncalledField in HEART_BEAT means that the client is a simple consumer that has never asked this proxy for
// messages. A broker of an earlier release ignores it.
const UncalledField = "castorUncalled"

// ListensField in HEART_BEAT means that the client is a push consumer behind a proxy.
const ListensField = "castorListens"

// RenewalField in CHANGE_MESSAGE_INVISIBLETIME means that a proxy extends the time by itself.
const RenewalField = "castorRenewal"
