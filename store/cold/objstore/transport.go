package objstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/pemfile"
)

const (
	defaultStallTimeout = 15 * time.Second
	idleTimeout         = 30 * time.Second
	continueTimeout     = time.Second
	maxIdleConns        = 16
)

// transport confines requests to the endpoint and ends those that make no progress. It ignores
// proxy variables in the environment.
type transport struct {
	base         *http.Transport
	host, bucket string
	stallTimeout time.Duration
}

func newTransport(c Config, host, bucket string) (*transport, error) {
	timeout := cmp.Or(c.StallTimeout, defaultStallTimeout)
	if timeout < 0 {
		return nil, fmt.Errorf("the stall timeout %v is negative", timeout)
	}
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := pemfile.Read(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read CA file: %w", err)
		}
		tlsConfig.RootCAs = x509.NewCertPool()
		if !tlsConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the CA file %q holds no PEM certificate", c.CAFile)
		}
	}
	return &transport{host: host, bucket: bucket, stallTimeout: timeout, base: &http.Transport{
		DialContext:           (&net.Dialer{Timeout: timeout}).DialContext,
		TLSClientConfig:       tlsConfig,
		TLSHandshakeTimeout:   timeout,
		ExpectContinueTimeout: continueTimeout,
		IdleConnTimeout:       idleTimeout,
		MaxIdleConnsPerHost:   maxIdleConns,
		DisableCompression:    true,
	}}, nil
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	// resolveEndpoint has refused the settings for which the client would choose another host.
	if host := req.URL.Hostname(); host != t.host && host != t.bucket+"."+t.host {
		return nil, fmt.Errorf("the endpoint is %s, but the region is served by %s", t.host, host)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	x := &exchange{timeout: t.stallTimeout, cancel: cancel, source: req.Body}
	x.timer = time.AfterFunc(x.timeout, func() { cancel(fmt.Errorf("object store: no progress for %v", x.timeout)) })
	req = req.Clone(ctx)
	if req.Method == http.MethodPut && req.ContentLength > 0 {
		req.Body = io.NopCloser(requestBody{x})
		req.GetBody = nil
		// Without this header, a refusal of a large body appears as a connection reset.
		req.Header.Set("Expect", "100-continue")
	}
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		x.end()
		return nil, err
	}
	x.timer.Stop()
	resp.Body = responseBody{x, resp.Body}
	return resp, nil
}

// exchange is one request and its response. Its timer runs while it waits for the server.
type exchange struct {
	timeout time.Duration
	timer   *time.Timer
	cancel  context.CancelCauseFunc

	mu     sync.Mutex
	source io.Reader // The request's body, which is in memory. It is nil after end.
}

// end detaches the request's body, which net/http could otherwise read while a retry reuses it.
func (x *exchange) end() {
	x.mu.Lock()
	x.source = nil
	x.mu.Unlock()
	x.timer.Stop()
	x.cancel(nil)
}

type requestBody struct{ *exchange }

func (b requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.source == nil {
		return 0, io.EOF
	}
	b.timer.Reset(b.timeout)
	return b.source.Read(p)
}

type responseBody struct {
	*exchange
	body io.ReadCloser
}

func (b responseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	return b.body.Read(p)
}

func (b responseBody) Close() error {
	defer b.end()
	return b.body.Close()
}
