package rocketmq

import "strings"

// Some outcomes have no response code of their own, in Apache RocketMQ or in a release of Castor, so
// a client can recognize them only by the words of the remark. Those words are part of the protocol.

// RemarkCommitIgnored comes with the SUCCESS of a commit that a pending offset reset has overruled.
const RemarkCommitIgnored = "Offset has been previously reset"

// CommitIgnored reports whether the remark of a successful commit says that it had no effect.
func CommitIgnored(remark string) bool { return remark == RemarkCommitIgnored }

// attributeWords has the word by which a broker's refusal names an attribute that a topic can do without.
var attributeWords = map[string]string{
	"+dedup.window.seconds": "dedup.window.seconds", "+queue.type": "queue.type", "+reserve.time": "reserveTime",
	"+" + ProtectionAttribute: ProtectionAttribute,
}

// RefusesOptionalAttribute reports whether the refusal of a topic is due to a change of attributes,
// such as "+queue.type", that the topic can do without.
func RefusesOptionalAttribute(err error, change string) bool {
	return attributeWords[change] != "" && strings.Contains(err.Error(), attributeWords[change])
}

// BlamesDisk reports whether a refusal names the broker's disk as its cause.
func BlamesDisk(err error) bool { return strings.Contains(err.Error(), "disk") }

// IsDecided reports whether a check cannot be resumed, because the transaction has been committed or rolled back.
func IsDecided(err error) bool {
	return strings.Contains(err.Error(), "no open or discarded transaction")
}

// SaysDiskFull reports whether the refusal in a broker's status is that of a full disk.
func SaysDiskFull(refusal string) bool { return strings.Contains(refusal, "disk full") }
