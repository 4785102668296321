// Package healthcheck answers the HTTP requests that arrive on a remoting port. A load balancer can
// then check the port that it forwards to, whatever that port requires of its clients.
package healthcheck

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
)

// maxRequestBytes limits the part of a request that is read.
const maxRequestBytes = 8 << 10

// Starts reports whether a stream that begins with this byte is a GET request. No remoting frame,
// TLS record or PROXY header begins with it.
func Starts(first byte) bool { return first == 'G' }

// Answer reads one request from in and answers it on out. The caller sets the deadlines and closes
// the connection. The answer gives no reason, because the sender has not been authenticated.
func Answer(in io.Reader, out io.Writer, ready bool) {
	request, err := http.ReadRequest(bufio.NewReader(io.LimitReader(in, maxRequestBytes)))
	if err != nil {
		return
	}
	status := http.StatusServiceUnavailable
	switch {
	case request.URL.Path != "/readyz":
		status = http.StatusNotFound
	case ready:
		status = http.StatusOK
	}
	_, _ = fmt.Fprintf(out, "HTTP/1.1 %d %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
		status, http.StatusText(status))
}
