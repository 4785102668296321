package rocketmq

import (
	"testing"

	"github.com/castor-mq/castor/remoting/code"
)

// The default retryResponseCodes of Java 5.2.0 lack SYSTEM_BUSY, and those of 5.3.0 have it.
func TestQuotaCodeIsOneThatTheClientRetries(t *testing.T) {
	for version, want := range map[code.Version]code.Response{
		317:          code.ServiceNotAvailable, // Go
		409:          code.ServiceNotAvailable, // 4.9.8
		441:          code.ServiceNotAvailable, // 5.1.4
		453:          code.ServiceNotAvailable, // 5.2.0
		473:          code.SystemBusy,          // 5.3.0
		code.Current: code.SystemBusy,
	} {
		if got := QuotaCode(version); got != want {
			t.Errorf("%v gets %v, want %v", version, got, want)
		}
	}
}
