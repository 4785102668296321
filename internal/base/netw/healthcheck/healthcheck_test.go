package healthcheck

import (
	"strings"
	"testing"
)

func TestAnswer(t *testing.T) {
	for _, c := range []struct {
		request string
		ready   bool
		want    string
	}{
		{"GET /readyz HTTP/1.0\r\n\r\n", true, "HTTP/1.1 200 OK"},
		{"GET /readyz?a=b HTTP/1.1\r\nHost: b\r\n\r\n", false, "HTTP/1.1 503 Service Unavailable"},
		{"GET /metrics HTTP/1.0\r\n\r\n", true, "HTTP/1.1 404 Not Found"},
		{"Garbage\r\n\r\n", true, ""},
		{"GET /readyz HTTP/1.0\r\nA: " + strings.Repeat("a", maxRequestBytes) + "\r\n\r\n", true, ""},
	} {
		var out strings.Builder
		Answer(strings.NewReader(c.request), &out, c.ready)
		if got, _, _ := strings.Cut(out.String(), "\r\n"); got != c.want {
			t.Errorf("%.30q: got %q, want %q", c.request, got, c.want)
		}
	}
}
