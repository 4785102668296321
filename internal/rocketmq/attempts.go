package rocketmq

import (
	"strconv"

	"github.com/castor-mq/castor/message"
)

// Attempts returns how often a consumer has got the message of a dead letter. ReconsumeTimes is as on Apache
// RocketMQ, which counts one too many if a proxy has withheld the last delivery, and none of the retries of an
// ordered message. PropAttempts then has the number.
func Attempts(letter *message.View) int32 {
	if n, err := strconv.ParseInt(string(letter.Properties().Lookup(PropAttempts)), 10, 32); err == nil && n > 0 {
		return int32(n)
	}
	return letter.ReconsumeTimes()
}
