package console

import (
	"fmt"
	"testing"
	"time"
)

func TestLoginLimit(t *testing.T) {
	var limiter loginLimiter
	now := time.Unix(1, 0)
	take := func(addr string, want bool) func() {
		t.Helper()
		refund, ok := limiter.take(addr, now)
		if ok != want {
			t.Fatalf("an attempt from %s is admitted: %t, want %t", addr, ok, want)
		}
		return refund
	}
	for i := range maxFailedLogins {
		take("192.0.2.1:1", true)() // A success neither counts nor clears the failures.
		take(fmt.Sprint("192.0.2.1:", i), true)
		take(fmt.Sprintf("[2001:db8::%d]:1", i), true)
	}
	take("192.0.2.1:99", false)
	take("[::ffff:192.0.2.1]:1", false)
	take("[2001:db8::ff]:1", false)
	take("192.0.2.2:1", true)
	take("[2001:db8:0:1::1]:1", true)
	now = now.Add(loginWindow)
	take("192.0.2.1:1", true)
}
