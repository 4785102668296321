package rocketmq

import (
	"bytes"

	"github.com/castor-mq/castor/remoting/code"
)

// QuotaMarker begins the remark of a refusal for a quota, or for an owner's share of timers or
// transactions. Replicas and proxies pass it on, and do not take it for a sign that the master is gone.
const QuotaMarker = "[QUOTA]"

// firstToRetryBusy is V5_3_0. Earlier Java clients and the Go client do not retry after SYSTEM_BUSY.
const firstToRetryBusy code.Version = 473

// IsQuotaRefusal reports whether a remark begins with QuotaMarker.
func IsQuotaRefusal(remark []byte) bool { return bytes.HasPrefix(remark, []byte(QuotaMarker)) }

// QuotaCode returns the refusal after which a client of this version tries again.
func QuotaCode(version code.Version) code.Response {
	if version < firstToRetryBusy {
		return code.ServiceNotAvailable
	}
	return code.SystemBusy
}

// overloadMarker begins Apache RocketMQ's remark for a full queue of requests.
const overloadMarker = "[OVERLOAD]"

// GivesUpWhenBusy reports whether a request is a send that a client of this version repeats after
// SERVICE_NOT_AVAILABLE, but not after SYSTEM_BUSY. Version 0 means that the request names none.
func GivesUpWhenBusy(request code.Request, version code.Version) bool {
	return IsSend(request) && version > 0 && version < firstToRetryBusy
}

// IsBusyRefusal reports whether a SERVICE_NOT_AVAILABLE with this remark stands for SYSTEM_BUSY, and
// so comes from a master that serves.
func IsBusyRefusal(remark []byte) bool {
	for _, marker := range [...]string{QuotaMarker, overloadMarker, "[PC_SYNCHRONIZED]", "[TIMEOUT_CLEAN_QUEUE]"} {
		if bytes.HasPrefix(remark, []byte(marker)) {
			return true
		}
	}
	return false
}

// MarkBusy returns the remark of a SYSTEM_BUSY in a form that IsBusyRefusal recognizes.
func MarkBusy(remark string) string {
	if IsBusyRefusal([]byte(remark)) {
		return remark
	}
	return overloadMarker + remark
}

// IsSend reports whether a request sends a message or a batch. A reply message does not count.
func IsSend(request code.Request) bool {
	return request == code.SendMessage || request == code.SendMessageV2 || request == code.SendBatchMessage
}
