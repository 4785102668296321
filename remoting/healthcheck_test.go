package remoting

import (
	"net"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestHealthCheckNeedsNoTLS(t *testing.T) {
	const request = "GET /readyz HTTP/1.0\r\n\r\n"
	for _, c := range []struct {
		ready           func() bool
		preamble, reply string
	}{
		{func() bool { return true }, "", "HTTP/1.1 200 OK"},
		{func() bool { return false }, "PROXY TCP4 192.0.2.7 192.0.2.8 1 2\r\n", "HTTP/1.1 503 Service Unavailable"},
		{nil, "", ""},
	} {
		s, _ := startServer(t, ServerConfig{Mode: TLSEnforcing, Ready: c.ready}, table())
		nc, err := net.Dial("tcp", s.at())
		if err == nil {
			_, err = nc.Write([]byte(c.preamble + request))
		}
		check.NoError(t, err)
		if got, _, _ := strings.Cut(string(mustClose(t, nc)), "\r\n"); got != c.reply {
			t.Errorf("got %q, want %q", got, c.reply)
		}
		_ = nc.Close()
	}
}
