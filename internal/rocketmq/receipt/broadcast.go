package receipt

// BroadcastQueue is the revive queue id that marks the handles of one member of a broadcasting
// group.
const BroadcastQueue = 998

// The fields that a proxy adds for a member of a broadcasting group.
const (
	// MemberField has the client id, in a pop, an ack, a change of invisible time and a shutdown.
	MemberField = "castorMember"
	// JoinedField has the time in ms from which the member is owed messages, in a pop and its
	// reply.
	JoinedField = "castorJoined"
)

// Broadcast reports whether the handle is that of one member of a broadcasting group.
func (h Handle) Broadcast() bool { return h.ReviveQueue == BroadcastQueue }
