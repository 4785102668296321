package daemon

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestALocalProxyReachesItsBrokerWhereItListens(t *testing.T) {
	var l localBroker
	check.Equal(t, "before the broker exists", l.redirect("192.0.2.1:7"), "192.0.2.1:7")
	for _, c := range []struct{ advertised, bind, want string }{
		{"192.0.2.1:7", "0.0.0.0", "127.0.0.1:7"},
		{"192.0.2.1:7", "", "127.0.0.1:7"},
		{"192.0.2.1:7", "127.0.0.2", "127.0.0.2:7"},
		{"192.0.2.1:7", "[::1]", "[::1]:7"},
		{"localhost:7", "0.0.0.0", "localhost:7"},
	} {
		l.set(func() string { return c.advertised }, c.bind)
		check.Equal(t, c.advertised+" on "+c.bind, l.redirect(c.advertised), c.want)
		check.Equal(t, "another broker", l.redirect("192.0.2.1:8"), "192.0.2.1:8")
	}
	advertised := "192.0.2.1:7"
	l.set(func() string { return advertised }, "127.0.0.1")
	advertised = "192.0.2.2:9"
	check.Equal(t, "after a change at run time", l.redirect(advertised), "127.0.0.1:7")
}
