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
