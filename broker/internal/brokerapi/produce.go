package brokerapi

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/header"
)

// MaxBurstSends is more than the number of the smallest sends that one read of a transport holds.
const MaxBurstSends = 4096

// Producer stores messages.
type Producer interface {
	// Send appends a message or a batch. It completes when the append is confirmed. If the append
	// is not confirmed in time, Done receives both the result and an error.
	//
	// Done runs before Send returns, or on the goroutine that advances the confirm offset.
	Send(Call, *SendRequest, Completion[SendResult]) error
	// SendBack copies a message that a consumer failed to process to the group's retry topic or
	// dead-letter topic. Done runs as for Send.
	SendBack(Call, *SendBackRequest, Completion[struct{}]) error
	// LacksRequester reports whether the properties of a reply name a client that is not connected here.
	LacksRequester(Call, message.Props) bool
	// Reply pushes the reply to a request message to the requester. Done may run on any goroutine.
	// It always receives a result, and also an error if the requester was not reached.
	Reply(Call, *SendRequest, Completion[SendResult]) error
	// Flush writes and replicates the preceding appends. A transport must call it after each
	// request or burst of requests.
	Flush()
	// StartFlush is Flush for a transport that has further requests at hand. It leaves the work to
	// another goroutine, but waits for that one if it has fallen behind. At most MaxBurstSends calls
	// of Send may follow before the next flush.
	StartFlush()
}

// SendRequest is one message, or a batch of messages for one queue.
type SendRequest struct {
	ProducerGroup string
	Topic         string
	// QueueID is negative if the broker is to choose the queue.
	QueueID int32

	// DefaultTopic, DefaultQueues and UnitMode configure the topic if the send creates it.
	DefaultTopic  string
	DefaultQueues int32
	UnitMode      bool

	SysFlag           int32
	Flag              int32
	BornTimestamp     int64 // ms
	ReconsumeTimes    header.Opt[int32]
	MaxReconsumeTimes header.Opt[int32] // overrides the group's retry limit
	Properties        message.Props

	// Batch means that Body is a message.Batch.
	Batch bool
	Body  []byte

	// IsSaved is set for the copy of a saved message, which alone may have rocketmq.FlagSaved.
	IsSaved bool

	// Repeated means that an earlier attempt may have stored the messages, which are then not stored again.
	Repeated bool
	// OnlyFind keeps a Repeated send from storing anything. It fails with ErrNotStored if it would have to.
	OnlyFind bool
	// KeyPrefix, if set, gives each message without a unique key the same one in all attempts.
	KeyPrefix rocketmq.KeyPrefix

	// Deadline, if set, is when the sender may give the send up. A later append returns ErrNotMaster.
	Deadline time.Time
}

// SendResult locates stored messages.
type SendResult struct {
	// MsgID holds the offset-based ids of the messages, separated by commas.
	MsgID string
	// UniqueKey is the UNIQ_KEY property, which the broker generates if the client sent none.
	UniqueKey   string
	QueueID     int32
	QueueOffset int64 // of the first message
	// RecallHandle is set for a timer message; see Recaller.
	RecallHandle string
	// NamedBatch is set for a batch that a Java broker would store as one record, under UniqueKey.
	NamedBatch bool
	// Searched is set if the key index was searched for an earlier attempt.
	Searched bool
}

// SendBackRequest identifies a message that a consumer failed to process.
type SendBackRequest struct {
	Group string
	// Offset is the message's position in the CommitLog.
	Offset int64
	// MsgID, unless empty, must be an id of the message at Offset.
	MsgID string
	// DelayLevel is 0 to let the broker choose, and negative for the dead-letter topic.
	DelayLevel        int32
	MaxReconsumeTimes header.Opt[int32] // overrides the group's retry limit
	// Retried means that the message has been counted as failed at an earlier redelivery.
	Retried bool
	// Undeliverable means that the consumer's client could not take the message.
	Undeliverable bool
	// Attempts is how often the consumer has got the message, or 0 if only the message tells.
	Attempts int32
}

// Recaller takes back timer messages.
type Recaller interface {
	// Recall cancels a timer message and returns its unique key. After a success the message is
	// never delivered. It waits for replication, so it needs Call.MayBlock. It can be repeated.
	Recall(Call, *RecallRequest) (uniqueKey string, err error)
}

// RecallRequest identifies a timer message.
type RecallRequest struct {
	Topic  string
	Handle string // from SendResult.RecallHandle
}
