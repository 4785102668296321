// Package orphan notes the timers, delayed messages and transactions that are dropped because their
// topic was deleted, so that a restoration of the topic can bring them back.
//
// The references are records in one internal queue. They pin nothing. They follow
// the deletion in the log, so they last as long as it can be undone, even if their messages do not.
//
// # Invariants
//
//   - A reference precedes the record that drops its message, or is that record. So a crash can repeat a
//     note, but cannot lose one.
//   - A message comes back in one append, directly behind a Returned note. A crash can keep that note
//     alone, so it counts only if the next record is the message.
//   - A recall is noted before it looks for its timer. It thus either finds the timer, or keeps it
//     from coming back.
package orphan

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// Topic holds the references, in its queue 0.
const Topic = rocketmq.InternalPrefix + "orphans"

// Kind says what a reference tells. The values are stored.
type Kind int64

// The first three kinds tell of a dropped message. The others say that it must not come back.
const (
	Timer Kind = iota
	Delayed
	Transaction
	Recalled
	RolledBack
	Returned
)

var errMalformed = errors.New("malformed note about a pending message of a deleted topic")

// Reference is the body of a record in Topic.
type Reference struct {
	Kind  Kind
	Topic string
	// ID names the message by the log offset of one of its records. At is that of the newest.
	ID, At int64
	// Key is a timer's unique key. In a Returned note it is the fingerprint of the next record.
	Key string
	// DueMs is when a timer is due. A recall covers the times from there to UntilMs.
	DueMs, UntilMs int64
	// Record is the message itself, or empty if it must be read from At. In a Recalled note,
	// it is the name of the user that has asked.
	Record []byte
}

// Draft returns the record of the reference.
func (n Reference) Draft() message.Draft {
	body := codec.AppendInts(nil, int64(n.Kind), n.ID, n.At, n.DueMs, n.UntilMs)
	body = codec.AppendString(codec.AppendString(body, n.Topic), n.Key)
	return journal.OwnDraft(Topic, 0, append(body, n.Record...))
}

// parse returns a reference whose Record aliases body.
func parse(body []byte) (Reference, error) {
	r := codec.NewReader(body, errMalformed)
	n := Reference{
		Kind: Kind(r.UpTo(int64(Returned))), ID: r.Int(), At: r.Int(), DueMs: r.Int(), UntilMs: r.Int(),
		Topic: r.Text(), Key: r.Text(),
	}
	n.Record = r.Bytes(uint64(r.Len()))
	return n, r.Err()
}
