package delivery

// ShownRetries returns the count with which an ordered message is delivered. An acknowledged message that its
// batch repeats shows at least one retry, by which an application knows a duplicate. It shows no more than its
// consumer group allows, so that no proxy makes it a dead letter.
func ShownRetries(redeliveries int64, wasAcked bool, maxAttempts int64) int64 {
	if !wasAcked {
		return redeliveries
	}
	return min(max(redeliveries, 1), maxAttempts-1)
}
