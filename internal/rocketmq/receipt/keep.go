package receipt

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// KeepForField has the age in ms up to which KEEP_CONSUMER renews a delivery. The other fields of
// that request are those of the client's pop, with MemberField and JoinedField.
const KeepForField = "castorKeepFor"

// Holder returns the text with which the attempt ids of a push consumer's ordered pops begin. Those
// ids are stored with the leases, so every master knows which client holds one.
func Holder(clientID string) string { return digest(clientID) + "/" }

// HolderOf returns the Holder with which an attempt id begins, or "".
func HolderOf(attempt string) string { return attempt[:strings.IndexByte(attempt, '/')+1] }

// AttemptOf returns the attempt id that a broker gets for that of a push consumer.
func AttemptOf(clientID, attempt string) string { return Holder(clientID) + digest(attempt) }

// maxKeptAttemptLen is the length up to which an attempt id is kept as it is. Clients send a UUID.
const maxKeptAttemptLen = 64

// KeptAttempt returns the form in which a server keeps an attempt id. Ids are only compared, so a
// digest stands for a long one. The result does not alias the id.
func KeptAttempt(attempt string) string {
	if len(attempt) > maxKeptAttemptLen {
		return digest(attempt)
	}
	return strings.Clone(attempt)
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}
