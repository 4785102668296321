// Package shipment moves messages from one broker group to another.
//
// Three services have outboxes: a retiring group (package retire), the former owner of a static queue
// (package static), and an acting master (package acting). Each stores its outboxes in its own format,
// and empties them with a Shipper. A message leaves its outbox only after the receiver has confirmed
// it, so a lost answer repeats a shipment and loses nothing.
//
// The first two send TAKE_HANDOVER, whose body is a Shipment. Its messages are numbered, so that the
// receiver recognizes a repeated one. An acting master uses ordinary sends, because its receiver may
// be a Java broker.
package shipment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/message"
)

const (
	// StreamSize is the number of hexadecimal digits in the name of a stream.
	StreamSize = 20
	// MaxBytes is the size beyond which a sender adds no further message.
	MaxBytes = 1 << 20

	headerSize = 12
)

// LastField is an ext field that holds the origin of the last message which a receiver has taken from
// the outbox of a static topic. In an answer it says that the shipment was not stored because it
// precedes that message. In a request it says that the sender's log does not have that message.
const LastField = "castorLastTaken"

// Receipt is the answer to a shipment.
type Receipt struct {
	// Below is the number below which the receiver has the messages, unless Last is set.
	Below int64
	// Last is the value of LastField, or "".
	Last string
}

// Shipment is encoded as the name of its stream, and then for each message its number (8 bytes),
// its queue on the receiving group (4) and its record. The numbers rise.
type Shipment struct {
	Stream   string
	Messages []Message
}

// Message is one record of the sender's log.
type Message struct {
	Number  int64
	QueueID int32
	Record  message.View
}

// Append appends the encoded message to data, which begins with the name of the stream.
func (m *Message) Append(data []byte) []byte {
	data = binary.BigEndian.AppendUint64(data, uint64(m.Number))
	return append(binary.BigEndian.AppendUint32(data, uint32(m.QueueID)), m.Record.Bytes()...)
}

// Pack encodes the messages of a stream from one number on, until the shipment is full or has reached
// end. It returns the number after them. read fills in the message of m.Number. If it returns
// journal.ErrLost, it has reported that loss, and the message is left out.
func Pack(stream string, from, end int64, read func(m *Message) error) (data []byte, next int64, _ error) {
	data = []byte(stream)
	for next = from; next < end && len(data) < MaxBytes; next++ {
		m := Message{Number: next}
		if err := read(&m); err == nil {
			data = m.Append(data)
		} else if !errors.Is(err, journal.ErrLost) {
			return nil, 0, err
		}
	}
	return data, next, nil
}

// Parse returns a shipment that aliases data.
func Parse(data []byte) (s Shipment, _ error) {
	if len(data) < StreamSize || strings.Trim(string(data[:StreamSize]), "0123456789abcdef") != "" {
		return s, errors.New("a batch from another broker group does not begin with its sender's id")
	}
	s.Stream = string(data[:StreamSize])
	data = data[StreamSize:]
	for next := uint64(0); len(data) > 0; {
		if len(data) < headerSize || binary.BigEndian.Uint64(data) < next || binary.BigEndian.Uint64(data) >= 1<<60 {
			return s, fmt.Errorf("message %d of a batch from another broker group is cut short or out of sequence",
				len(s.Messages))
		}
		m := Message{Number: int64(binary.BigEndian.Uint64(data)), QueueID: int32(binary.BigEndian.Uint32(data[8:]))}
		err := m.Record.Parse(data[headerSize:])
		if err == nil {
			err = m.Record.Verify(m.Record.PhyOffset())
		}
		if err != nil {
			return s, fmt.Errorf("a batch of messages moved from another broker group is refused: message %d: %w",
				len(s.Messages), err)
		}
		s.Messages = append(s.Messages, m)
		data = data[headerSize+m.Record.Size():]
		next = uint64(m.Number) + 1
	}
	return s, nil
}
