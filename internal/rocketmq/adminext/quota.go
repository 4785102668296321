package adminext

// QuotaKinds names the quotas. The first four are rates per second.
var QuotaKinds = [...]string{
	"messagesIn", "bytesIn", "messagesOut", "bytesOut", "connections", "timers", "transactions",
}

// QuotaUsedUp is the share of a limit from which tools take it for reached. Measured rates vary.
const QuotaUsedUp = 0.8

// Quota changes some quotas of a subject. The body of UPDATE_QUOTAS is an array of these.
type Quota struct {
	Subject string `json:"subject"` // User:name, Topic:name or Group:name.
	// Limits has keys from QuotaKinds. A limit of 0 removes that quota, and other kinds stay as they are.
	Limits map[string]int64 `json:"limits"`
}

// QuotaUse describes one quota on one broker. The response to LIST_QUOTAS is an array of these, and
// the body of that request is a part of the subjects to list.
type QuotaUse struct {
	Subject   string  `json:"subject"`
	Kind      string  `json:"kind"`
	Limit     int64   `json:"limit"`
	Use       float64 `json:"use"`       // A rate is that of the last five to ten seconds.
	Throttled int64   `json:"throttled"` // The requests that were delayed or refused.
}

// CountsBytes reports whether the limit of a kind of quota is in bytes.
func CountsBytes(kind string) bool { return kind == "bytesIn" || kind == "bytesOut" }
