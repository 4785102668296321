package proxy_test

import (
	"context"
	"net"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestSendsBeyondTheBufferWaitForTheirTurn(t *testing.T) {
	const sends = 16
	c := start(t, shared, keys{"proxyBufferBytes": "4000000"})
	body := strings.Repeat("x", 900_000)
	streams := make(chan grpc.ClientStream)
	for range sends {
		request := c.sending(body, &system{})
		go func() { streams <- c.call(request) }()
	}
	for range sends {
		check.Equal(t, "gRPC", next[mqv2.SendMessageResponse](<-streams).Status.Code, ok)
	}
	conn := check.Must(c.tool.Conn(c.ctx, c.server.Addr().String()))
	replies := make(chan *remoting.Reply, sends)
	for range sends {
		conn.Go(code.SendMessage, &header.SendMessageRequest{Topic: c.name.Name}, []byte(body),
			func(r *remoting.Reply, err error) { replies <- check.Must(r, err) })
	}
	for range sends {
		check.NoError(t, (<-replies).Err())
	}
	c.awaitMetric(`buffer_bytes{buffer="requests".* 0`)
}

func TestAProducerWithManySendsInFlightKeepsItsConnection(t *testing.T) {
	const sends = 300
	c := start(t, shared, keys{"proxyBufferBytes": "2000000"})
	for _, size := range []int{60_000, 200_000} {
		request := c.sending(strings.Repeat("x", size), &system{})
		streams := make(chan grpc.ClientStream)
		for range sends {
			go func() { streams <- c.call(request) }()
		}
		answers := map[mqv2.Code]int{}
		for range sends {
			answers[next[mqv2.SendMessageResponse](<-streams).Status.Code]++
		}
		check.Equal(t, "answered", answers[ok]+answers[mqv2.Code_TOO_MANY_REQUESTS], sends)
		check.Equal(t, "some are stored", answers[ok] > 0, true)
	}
}

// stallingConn drops what is written after its first bytes.
type stallingConn struct {
	net.Conn
	left int
}

func (c *stallingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p[:min(len(p), c.left)])
	c.left -= n
	return len(p), err
}

func TestAStalledUploadMakesRoomForOneThatWaits(t *testing.T) {
	c := start(t, shared, keys{"proxyBufferBytes": "2000000"})
	stalling := *c
	stalling.conn = check.Must(grpc.NewClient("passthrough:///"+c.server.Addr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return &stallingConn{nc, 250_000}, err
		})))
	defer func() { _ = stalling.conn.Close() }()
	request := c.sending(strings.Repeat("x", 900_000), &system{})
	stalling.call(request)
	c.awaitMetric(`buffer_bytes{buffer="partial".* 2\d{5}`)
	c.expect(ok, request)
	c.awaitMetric(`limit_waits_total{.*protocol="grpc".* 1`)
}

func TestOnewaySendsOutlastTheirConnection(t *testing.T) {
	const sends = 12
	c := start(t, shared, nil)
	nc := check.Must(net.Dial("tcp", c.server.Addr().String()))
	const onewayFlag = 2
	frame := remoting.AppendCommand(nil, &remoting.Command{Code: int32(code.SendMessage), Flag: onewayFlag},
		&header.SendMessageRequest{Topic: c.name.Name}, make([]byte, 1<<20))
	for range sends {
		check.Must(nc.Write(frame))
	}
	check.NoError(t, nc.Close())
	check.Until(t, "all are stored", func() (any, bool) {
		h := &header.GetMaxOffsetRequest{Topic: c.name.Name}
		offset, _ := check.Must(c.tool.Call(c.ctx, c.server.Addr().String(), code.GetMaxOffset, h, nil)).Ext("offset")
		return offset, offset == strconv.Itoa(sends)
	})
}
