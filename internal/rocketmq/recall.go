package rocketmq

import (
	"encoding/base64"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/remoting/code"
)

// RecallHandle is the content of a recall handle. A proxy routes a recall by its BrokerName.
type RecallHandle struct {
	Topic      string
	BrokerName string
	DueMs      int64
	UniqueKey  string
}

const recallHandleVersion = "v1"

// Append appends the handle in Java's encoding.
func (h RecallHandle) Append(dst []byte) []byte {
	text := make([]byte, 0, 256)
	for _, field := range [...]string{recallHandleVersion, h.Topic, h.BrokerName} {
		text = append(append(text, field...), ' ')
	}
	text = append(strconv.AppendInt(text, h.DueMs, 10), ' ')
	return base64.URLEncoding.AppendEncode(dst, append(text, h.UniqueKey...))
}

// ParseRecallHandle decodes a handle. As in Java, padding is optional and a malformed time is -1.
func ParseRecallHandle(handle string) (RecallHandle, error) {
	text, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(handle, "="))
	fields := strings.SplitN(string(text), " ", 5)
	if err != nil || len(fields) < 5 || fields[0] != recallHandleVersion {
		return RecallHandle{}, code.New(code.IllegalOperation, "recall handle is invalid")
	}
	dueMs, err := strconv.ParseInt(fields[3], 10, 64)
	if err != nil {
		dueMs = -1
	}
	return RecallHandle{Topic: fields[1], BrokerName: fields[2], DueMs: dueMs, UniqueKey: fields[4]}, nil
}
