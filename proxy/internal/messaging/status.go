package messaging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

var statusOK = &mqv2.Status{Code: mqv2.Code_OK, Message: "OK"}

// brokerCodes translates the refusals of brokers. All others are internal errors.
var brokerCodes = map[code.Response]mqv2.Code{
	code.SystemBusy:                mqv2.Code_TOO_MANY_REQUESTS,
	code.PollingFull:               mqv2.Code_TOO_MANY_REQUESTS,
	code.LMQQuotaExceeded:          mqv2.Code_LITE_TOPIC_QUOTA_EXCEEDED,
	code.FlowControl:               mqv2.Code_TOO_MANY_REQUESTS,
	code.RequestCodeNotSupported:   mqv2.Code_NOT_IMPLEMENTED,
	code.FlushDiskTimeout:          mqv2.Code_MASTER_PERSISTENCE_TIMEOUT,
	code.FlushSlaveTimeout:         mqv2.Code_SLAVE_PERSISTENCE_TIMEOUT,
	code.SlaveNotAvailable:         mqv2.Code_HA_NOT_AVAILABLE,
	code.NoPermission:              mqv2.Code_FORBIDDEN,
	code.TopicNotExist:             mqv2.Code_TOPIC_NOT_FOUND,
	code.SubscriptionGroupNotExist: mqv2.Code_CONSUMER_GROUP_NOT_FOUND,
	code.SubscriptionParseFailed:   mqv2.Code_ILLEGAL_FILTER_EXPRESSION,
	code.QueryNotFound:             mqv2.Code_OFFSET_NOT_FOUND,
	code.PullOffsetMoved:           mqv2.Code_ILLEGAL_OFFSET,
	code.MessageIllegal:            mqv2.Code_BAD_REQUEST,
	code.InvalidParameter:          mqv2.Code_BAD_REQUEST,
	code.IllegalOperation:          mqv2.Code_BAD_REQUEST,

	code.LiteSubscriptionQuotaExceeded: mqv2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
}

// brokerPhrases are the words with which Apache's proxy replaces the remarks of some refusals.
var brokerPhrases = map[code.Response]string{
	code.PollingFull:       "polling full: ",
	code.FlushDiskTimeout:  "send message failed, sendStatus=FLUSH_DISK_TIMEOUT: ",
	code.FlushSlaveTimeout: "send message failed, sendStatus=FLUSH_SLAVE_TIMEOUT: ",
	code.SlaveNotAvailable: "send message failed, sendStatus=SLAVE_NOT_AVAILABLE: ",
}

// transportCodes names, for metrics, the outcome of a call that ended with a gRPC status.
var transportCodes = map[codes.Code]mqv2.Code{
	codes.Canceled:          mqv2.Code_REQUEST_TIMEOUT,
	codes.DeadlineExceeded:  mqv2.Code_REQUEST_TIMEOUT,
	codes.Unavailable:       mqv2.Code_REQUEST_TIMEOUT,
	codes.ResourceExhausted: mqv2.Code_PAYLOAD_TOO_LARGE,
}

// statusOf translates an error. Its text begins with the phrase of Apache's proxy, if that has one:
// the SDKs have one exception for many statuses, so applications match the text.
func statusOf(err error) *mqv2.Status {
	if err == nil {
		return statusOK
	}
	result := mqv2.Code_INTERNAL_SERVER_ERROR
	text := err.Error()
	var own *mqv2.Error
	var refusal *code.Error
	switch {
	case errors.As(err, &own):
		result = own.Code
		text = own.Message
	case errors.As(err, &refusal):
		result = cmp.Or(brokerCodes[refusal.Code], result)
		text = fmt.Sprintf("%s%s (%s)", brokerPhrases[refusal.Code], refusal.Remark, refusal.Code)
	case errors.Is(err, context.DeadlineExceeded):
		result = mqv2.Code_PROXY_TIMEOUT
	case errors.Is(err, upstream.ErrUnknownBroker):
		result = mqv2.Code_BAD_REQUEST
	case errors.Is(err, remoting.ErrTooLarge):
		result = mqv2.Code_PAYLOAD_TOO_LARGE
	case errors.Is(err, remoting.ErrTooManyCalls):
		result = mqv2.Code_TOO_MANY_REQUESTS
	}
	return &mqv2.Status{Code: result, Message: strings.ToValidUTF8(text, "\uFFFD")}
}

// commonStatus returns the status of a response with one or more entries.
func commonStatus[E response](entries []E) *mqv2.Status {
	first := entries[0].GetStatus()
	for _, e := range entries[1:] {
		if e.GetStatus().GetCode() != first.GetCode() {
			return &mqv2.Status{Code: mqv2.Code_MULTIPLE_RESULTS, Message: "MULTIPLE_RESULTS: see the entries"}
		}
	}
	return first
}
