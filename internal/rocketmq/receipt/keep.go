package receipt

import (
	"crypto/sha256"
	"encoding/hex"
)

// KeepForField has the age in ms up to which KEEP_CONSUMER renews a delivery. The other fields of
// that request are those of the client's pop, with MemberField and JoinedField.
const KeepForField = "castorKeepFor"

// Holder returns the text with which the attempt ids of a push consumer's ordered pops begin. Those
// ids are stored with the leases, so every master knows which client holds one.
func Holder(clientID string) string { return digest(clientID) + "/" }

// AttemptOf returns the attempt id that a broker gets for that of a push consumer.
func AttemptOf(clientID, attempt string) string { return Holder(clientID) + digest(attempt) }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}
