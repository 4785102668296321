package adminclient

import "fmt"

// The severities of alerts.
const (
	SeverityWarning  = "warning"
	SeverityCritical = "critical"
)

// Alert is a condition for which a rule of conf/prometheus/alerts.yml fires.
type Alert struct {
	Name     string `json:"name"` // The rule's name.
	Severity string `json:"severity"`
	// Subject is the address of a server, or the name of a broker group, consumer group or topic.
	Subject string   `json:"subject"`
	Args    []string `json:"args"`    // The values for the format. The first is the subject.
	Summary string   `json:"summary"` // AlertFormats[Name] with Args.
}

// AlertFormats has the English summary of each alert by its name. The only verb is %s.
var AlertFormats = map[string]string{
	"CastorProcessDown":             "%s does not answer.",
	"CastorProcessNotReady":         "%s is not ready: %s.",
	"CastorGroupRefusesSends":       "%s has no master, or fewer than minInSyncReplicas in sync.",
	"CastorControllersHaveNoLeader": "The controllers %s have no leader. A failed master will not be replaced.",
	"CastorReplicaOutOfSync":        "%s has replicas out of sync: %s.",
	"CastorSingleCopy":              "%s acknowledges messages that only its master has.",
	"CastorReplicaSlow":             "In %s, replica %s is much slower than the others.",
	"CastorFrequentElections":       "%s has had %s elections in 15 minutes.",
	"CastorDiskAlmostFull":          "On %s, the disk of %s is %s full.",
	"CastorRetentionHeld":           "%s cannot free its disk because of %s.",
	"CastorMessageGivenUp":          "%s has given up damaged messages in the last hour: %s. Its log names the offsets.",
	"CastorLogDamaged":              "The commit log of %s is damaged. Check its disk.",
	"CastorColdStorageFailing":      "%s cannot use cold storage. Its log names the cause.",
	"CastorColdObjectLost":          "%s finds objects in cold storage missing or damaged: %s.",
	"CastorColdObjectArchived":      "%s cannot read objects that are in an archive class: %s.",
	"CastorColdStorageUnchecked":    "%s makes no progress in checking its objects in cold storage: %s are left.",
	"CastorColdStorageDamage":       "%s has replaced a bad object or given up damaged records in the last hour.",
	"CastorColdRetentionDiffers":    "The retention of cold storage on %s is not its group's.",
	"CastorColdStorageBehind":       "On %s, %s wait for their upload and cannot be deleted.",
	"CastorSlowSends":               "One in a hundred sends to %s takes over a second.",
	"CastorConsumerLagging":         "%s is %s behind in %s.",
	"CastorDeadLetters":             "%s has dead letters: %s are open, and %s came in the last 10 minutes.",
	"CastorTransactionsDiscarded":   "%s has discarded undecided transactions in the last hour: %s.",
	"CastorMetricsIncomplete":       "%s has too many topics or groups to report on all of them.",
	"CastorMirrorStalled":           "The mirror %s cannot copy some queues. Run castor mirror status.",
	"CastorMirrorLagging":           "The mirror of %s is %s behind.",
	"CastorMirrorLostMessages":      "Messages of %s expired before they were copied. Run castor mirror status.",
}

// Format returns the summary in the given format, which is a translation of the alert's own.
func (a Alert) Format(format string) string {
	args := make([]any, len(a.Args))
	for i, arg := range a.Args {
		args[i] = arg
	}
	return fmt.Sprintf(format, args...)
}
