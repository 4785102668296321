// Package rocketmq holds the facts that servers and tools must agree on: reserved names, message
// properties, and the marks in a stored record. Other packages ask it instead of keeping lists.
package rocketmq

import "math"

// MaxPopMessages is the largest number of messages in one pop.
const MaxPopMessages = 32

// MaxAttempts returns how often a popped message is delivered before a proxy makes it a dead letter.
func MaxAttempts(retryMaxTimes int32) int32 { return min(max(retryMaxTimes, 0), math.MaxInt32-1) + 1 }

// Ext fields that members of a cluster add to a client's request. Its signature does not cover them,
// or any field whose name begins with HopField.
const (
	// HopField marks a request that a replica or proxy passes on, and holds the client's address.
	HopField = "castorHop"
	// UserField names the client's user in a request that a proxy has signed with its own.
	UserField = HopField + "User"
	// HopOriginField is OriginField for the client of a proxy that is no member, and has not judged the request.
	HopOriginField = HopField + "Origin"
	// SpellingField marks a request whose proxy has read its body's loosely spelled members too.
	SpellingField = HopField + "Spelling"
	// DeadlineField holds the time on the receiver's clock after which it must not begin the request.
	DeadlineField = HopField + "Deadline"
	// EpochField holds the last master epoch in which the request may be served.
	EpochField = HopField + "Epoch"
	// ConsumerField names the consumer whose request a replica passes on.
	ConsumerField = HopField + "Consumer"
	// OnewayField marks a forwarded request whose client waits for no reply.
	OnewayField = HopField + "Oneway"
	// RepeatedField marks a send of which an earlier attempt may have been stored. In the answer, it says that
	// the master has looked for that attempt.
	RepeatedField = HopField + "Repeated"
	// ActionField, in CHECK_SUPER_USER, names an action on the cluster that does as well as a super user.
	ActionField = HopField + "Action"
	// HopWaitedField holds the milliseconds for which a replica has been repeating a poll.
	HopWaitedField = HopField + "Waited"
	// PollSliceField limits how long the master holds one part of a forwarded poll.
	PollSliceField = "castorPollSlice"
	// ReplicaField asks for the rates or clients of one replica, rather than those of its group. It holds
	// BROKER_NAME@ADDRESS, which any other replica refuses, or AnyReplica.
	ReplicaField = "castorReplica"
	// AnyReplica is the ReplicaField for whichever replica receives the request.
	AnyReplica = "any"
)

// Permission bits of topics and brokers (Java: PermName).
const (
	PermInherit   = 1
	PermWrite     = 2
	PermRead      = 4
	PermReadWrite = PermRead | PermWrite
)

// Bits of a pull's sysFlag (Java: PullSysFlag).
const (
	PullCommit       = 1
	PullSuspend      = 2
	PullSubscription = 4
)

// OriginField holds the IP address of the person for whom a console makes a request. The request's
// signature covers it. Anybody may state it, because it can only take rights away.
const OriginField = "castorOrigin"

// TurnField marks a forwarded request that has had its turn at a follower.
const TurnField = HopField + "Turn"

// ToolRepeatedField is the RepeatedField of a tool. The request's signature covers it, so Apache's brokers
// accept it too, and ignore it.
const ToolRepeatedField = "castorRepeated"

// RetriedField marks a message that a proxy sends back because the broker has delivered it too often. Its
// failure has been counted at its first redelivery.
const RetriedField = "castorRetried"

// UndeliverableField accompanies RetriedField if the deliveries of the message have broken off. The dead letter
// then gets PropUndeliverable.
const UndeliverableField = "castorUndeliverable"

// AttemptsField says how often the consumer has got a message that a proxy sends back. The dead letter gets
// PropAttempts if its ReconsumeTimes says otherwise.
const AttemptsField = "castorAttempts"

// WaitedField holds the milliseconds for which a proxy has been repeating the pop of one receive.
const WaitedField = "castorWaited"
