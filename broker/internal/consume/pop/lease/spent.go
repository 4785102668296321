package lease

// Acked describes an acknowledged message of an ordered batch that is about to be delivered again.
type Acked struct {
	Redeliveries int64
	// HasJustFailed means that it is the first of the batch, and that its latest delivery has ended as a failure.
	HasJustFailed bool
	// IsFirstAck means that its latest delivery was acknowledged, and no earlier one.
	IsFirstAck bool
}

// IsSpent reports whether the message must be ended, and not repeated. The cases are:
//
//   - The first one of a batch, if it has just failed at its last attempt.
//   - One whose first ack came after its last attempt, as that of a proxy for a dead letter does.
//   - Every one in a group without retries, because a proxy would make a dead letter of any repetition.
func (m Acked) IsSpent(maxAttempts int64) bool {
	isExhausted := m.HasJustFailed && m.Redeliveries+1 >= maxAttempts
	isGivenUp := m.IsFirstAck && m.Redeliveries >= maxAttempts
	return isExhausted || isGivenUp || maxAttempts == 1
}
