// Package grpcprobe sends and reads probes through the gRPC service of a proxy. It encodes the few fields that
// it needs by their numbers in proxy/internal/mqv2/mqv2.proto, so that tools need no gRPC library.
package grpcprobe

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
)

const (
	servicePath      = "/apache.rocketmq.v2.MessagingService/"
	maxResponseBytes = 64 << 10
	// prefixSize is that of the flag and the length before each message of a call.
	prefixSize = 5
)

// Values of the protocol's enumeration Code.
const (
	codeOK              = 20000
	codeUnauthorized    = 40100
	codeForbidden       = 40300
	codeTooManyRequests = 42900
)

// Refusal is a status other than OK in a proxy's response.
type Refusal struct {
	code uint64
	text string
}

func (r *Refusal) Error() string { return fmt.Sprintf("%s (%d)", r.text, r.code) }

// ConcernsUser reports whether the rights or the limits of the caller are the cause.
func (r *Refusal) ConcernsUser() bool {
	return r.code == codeUnauthorized || r.code == codeForbidden || r.code == codeTooManyRequests
}

// Conn is a client of one proxy. It is safe for concurrent use.
type Conn struct {
	transport   *http.Transport
	url         string
	credentials auth.Credentials
}

// Open returns a client, which connects at its first call. It uses TLS unless config is nil.
func Open(addr string, config *tls.Config, credentials auth.Credentials) *Conn {
	protocols := new(http.Protocols)
	scheme := "https://"
	if config == nil {
		scheme = "http://"
	}
	protocols.SetHTTP2(config != nil)
	protocols.SetUnencryptedHTTP2(config == nil)
	transport := &http.Transport{Protocols: protocols, TLSClientConfig: config.Clone()}
	return &Conn{transport: transport, url: scheme + addr + servicePath, credentials: credentials}
}

// Close ends the connection.
func (c *Conn) Close() { c.transport.CloseIdleConnections() }

// Send sends a probe, to a broker group that the proxy chooses.
func (c *Conn) Send(ctx context.Context) error {
	id := nested(3, []byte(rand.Text()))
	sent := slices.Concat(resource(1, probe.Topic), nested(3, id), nested(4, []byte(probe.Body)))
	_, err := c.call(ctx, "SendMessage", nested(1, sent))
	return err
}

// Read reads the probe at an offset of a broker group.
func (c *Conn) Read(ctx context.Context, brokerName string, offset int64) error {
	broker := nested(1, []byte(brokerName))
	queue := slices.Concat(resource(1, probe.Topic), nested(4, broker))
	const batchSize = 1
	request := slices.Concat(resource(1, probe.Group), nested(2, queue), number(3, offset), number(4, batchSize))
	responses, err := c.call(ctx, "PullMessage", request)
	if err != nil {
		return err
	}
	for _, response := range responses {
		delivered := field(response, 2)
		if string(field(delivered, 4)) == probe.Body {
			return nil
		}
	}
	return errors.New("the proxy has not delivered the probe")
}

// call returns the responses to a request, if the first one has the status OK.
func (c *Conn) call(ctx context.Context, method string, request []byte) (responses [][]byte, _ error) {
	framed := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))), request...)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+method, bytes.NewReader(framed))
	if err != nil {
		return nil, err
	}
	now := time.Now().UTC().Format("20060102T150405Z")
	req.Header.Set("content-type", "application/grpc")
	req.Header.Set("te", "trailers")
	req.Header.Set("x-mq-client-id", "castor-status")
	req.Header.Set("x-mq-date-time", now)
	if c.credentials.AccessKey != "" {
		req.Header.Set("authorization", c.credentials.SignGRPC(now))
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return nil, err
	}
	if responses = split(data); len(responses) == 0 {
		return nil, fmt.Errorf("the call has ended without a response from the proxy: %s%s",
			resp.Header.Get("grpc-message"), resp.Trailer.Get("grpc-message"))
	}
	status := field(responses[0], 1)
	if code, _ := protowire.ConsumeVarint(field(status, 1)); code != codeOK {
		return nil, &Refusal{code, string(field(status, 2))}
	}
	return responses, nil
}

// split returns the complete messages of a call.
func split(data []byte) (messages [][]byte) {
	for len(data) >= prefixSize {
		end := prefixSize + int64(binary.BigEndian.Uint32(data[1:]))
		if end > int64(len(data)) {
			break
		}
		messages = append(messages, data[prefixSize:end])
		data = data[end:]
	}
	return messages
}

// field returns the content of the first field with a number, or nil. An integer is still encoded.
func field(encoded []byte, wanted protowire.Number) []byte {
	for len(encoded) > 0 {
		n, kind, size := protowire.ConsumeField(encoded)
		if size < 0 {
			return nil
		}
		if n == wanted {
			_, _, tagSize := protowire.ConsumeTag(encoded)
			value := encoded[tagSize:size]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			return value
		}
		encoded = encoded[size:]
	}
	return nil
}

func nested(n protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), content)
}

func number(n protowire.Number, value int64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, n, protowire.VarintType), uint64(value))
}

func resource(n protowire.Number, name string) []byte { return nested(n, nested(2, []byte(name))) }
