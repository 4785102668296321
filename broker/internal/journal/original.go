package journal

import (
	"errors"
	"fmt"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

// ErrLost is wrapped when a record will never be readable. Its service gives the message up.
var ErrLost = errors.New("the message is lost")

var (
	// ErrExpired is the ErrLost of a record that retention has deleted.
	ErrExpired = fmt.Errorf("%w: it is no longer in the log", ErrLost)
	// ErrDamaged is the ErrLost of a record that is damaged and was not repaired in time.
	ErrDamaged = fmt.Errorf("%w: its record is damaged", ErrLost)
)

// ReadOriginal reads a confirmed record that a service is about to copy, and verifies it, because
// the copy gets a fresh checksum. The view aliases the returned buffer. It may block.
//
// After an error that wraps ErrLost the caller settles the message without a copy and goes on.
// After any other error it tries again later, without holding up other messages if it can.
func (j *Journal) ReadOriginal(phy int64, buf []byte, v *message.View) ([]byte, error) {
	buf, err := j.store.Record(phy, buf, v)
	if err == nil {
		err = v.Verify(phy)
	}
	switch {
	case err == nil || errors.Is(err, store.ErrColdUnavailable):
		return buf, err
	case j.store.Deleted(phy):
		return buf, ErrExpired
	}
	j.store.Unreadable(phy, err)
	return buf, fmt.Errorf("%w: %w", ErrDamaged, err)
}
