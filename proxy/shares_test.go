package proxy_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/proxy"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	greedy    = "User:greedy"
	localhost = "127.0.0.1"
	// openFiles gives 300 connections of each protocol, and 112 that have not shown their protocol.
	openFiles = 900
)

var (
	bulk = strings.Repeat("x", 70_000)
	// errEvicted takes the place of a refusal for connections that have made no request.
	errEvicted = errors.New("the oldest connection was closed")
)

// limitCases lists the ways to exhaust each limit. take is called until it returns an error, and keeps
// what it has taken until the test ends.
var limitCases = []struct {
	limit      limits.Name
	how, owner string
	take       func(c *client, i int) error
}{
	{limits.Connections, "without a first byte", localhost, func(c *client, _ int) error { return c.idle("") }},
	{limits.Connections, "without a call", localhost, func(c *client, _ int) error {
		return c.idle("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")
	}},
	{limits.Connections, "without a request", localhost, func(c *client, _ int) error {
		return c.idle("\x00\x00\x00\x40")
	}},
	{limits.Connections, "gRPC", greedy, func(c *client, _ int) error {
		c.dial(insecure.NewCredentials())
		return c.as("greedy").queryRoute()
	}},
	{limits.Connections, "remoting", greedy, func(c *client, _ int) error {
		_, err := c.connect("greedy").Call(c.addr(), code.GetRouteInfoByTopic,
			&header.GetRouteInfoRequest{Topic: c.name.Name}, nil)
		return err
	}},
	{limits.Calls, "silent streams", greedy, func(c *client, _ int) error {
		c.as("greedy").openSilently(1)
		return c.as("greedy").queryRoute()
	}},
	{limits.UnsignedCalls, "silent streams", localhost, func(c *client, _ int) error {
		c.openSilently(100)
		if err := c.queryRoute(); !isRefusal(err) {
			return err
		}
		return nil
	}},
	{limits.RequestBytes, "settings", greedy, func(c *client, _ int) error {
		return c.as("greedy").try(&mqv2.TelemetryCommand{Command: &mqv2.TelemetryCommand_Settings{
			Settings: &mqv2.Settings{
				PubSub: &mqv2.Settings_Publishing{Publishing: &mqv2.Publishing{}}, UserAgent: &mqv2.UA{Hostname: bulk},
			},
		}})
	}},
	{limits.RequestBytes, "held pulls on new connections", greedy, func(c *client, i int) error {
		pull, data := testcluster.Pull(c.name.Name, c.name.Name, 0, 0), []byte(bulk)
		pull.SysFlag, pull.SuspendTimeoutMillis = pull.SysFlag|2, time.Minute.Milliseconds()
		conn := check.Must(c.connect("").Transport.Conn(c.ctx, c.addr()))
		select {
		case reply := <-fake.Ask(conn, code.PullMessage, login("greedy").Sign(pull, data), bulk):
			return reply.Err()
		case <-time.After(time.Duration(i) * 2 * time.Millisecond): // It is held, or the machine is slow.
			return nil
		}
	}},
	{limits.UnreadBytes, "one connection", greedy, func(c *client, _ int) error { return c.leaveUnread() }},
	{limits.UnreadBytes, "many connections", greedy, func(c *client, _ int) error {
		c.dial(insecure.NewCredentials())
		return c.leaveUnread()
	}},
	{limits.Renewals, "no acknowledgements", greedy, func(c *client, _ int) error {
		c.as("greedy").expect(ok, c.sending("x", &system{}))
		return c.as("greedy").try(c.receiving(time.Minute))
	}},
	{limits.Clients, "client ids", greedy, func(c *client, i int) error {
		err := c.withID(fmt.Sprint(i)).as("greedy").try(&mqv2.HeartbeatRequest{})
		if hasStatus(err, mqv2.Code_UNRECOGNIZED_CLIENT_TYPE) {
			return nil
		}
		return err
	}},
}

func TestEveryLimitHasACase(t *testing.T) {
	var covered []limits.Name
	for _, c := range limitCases {
		covered = append(covered, c.limit)
	}
	check.Equal(t, "limits", fmt.Sprint(slices.Compact(covered)), fmt.Sprint(limits.OfProxy))
	page := string(check.Must(os.ReadFile("../docs/operate/limits.md")))
	check.Equal(t, "rows in the manual", strings.Count(page, "` | Proxy |")+strings.Count(page, "` | Every server |"),
		len(limits.OfProxy))
}

// All clients have the same address.
func TestOneOwnerCannotUseUpALimitForOthers(t *testing.T) {
	setup := start(t, shared, nil)
	for user, kind := range map[string]string{"inner": "Super", "greedy": "Normal", "modest": "Normal"} {
		setup.addUser(user, kind, "*")
	}
	for _, tc := range limitCases {
		t.Run(string(tc.limit)+" "+tc.how, func(t *testing.T) {
			c := startSmall(t)
			refusal, took := error(nil), time.Duration(0)
			for i := 0; refusal == nil && i < 2*openFiles/3; i++ {
				begin := time.Now()
				refusal, took = tc.take(c, i), time.Since(begin)
			}
			if !errors.Is(refusal, errEvicted) {
				c.contains(fmt.Sprint(refusal), tc.owner+" ", "has its share", " "+string(tc.limit))
				check.Equal(t, fmt.Sprint("clients back off after ", refusal),
					hasStatus(refusal, mqv2.Code_TOO_MANY_REQUESTS) || upstream.HasCode(refusal, code.SystemBusy), true)
			}
			check.Equal(t, fmt.Sprint("a refusal after ", took, " is quick"), took < 10*time.Second, true)
			c.awaitMetric(`limit_refusals_total{.*limit="` + string(tc.limit) + `".* [1-9]\d*`)
			check.Eventually(t, "the refusal is logged", func() bool {
				return slices.ContainsFunc(c.logs.FilterField(zap.String("limit", string(tc.limit))).All(),
					func(line observer.LoggedEntry) bool { return line.ContextMap()["owner"] == tc.owner })
			})
			c.name = setup.name
			for _, user := range []string{"modest", "inner"} {
				c.dial(insecure.NewCredentials())
				other := c.as(user)
				other.join(true)
				other.expect(ok, c.sending("x", &system{}))
				other.expect(ok, c.acking(other.receive().GetReceiptHandle()))
				c.connect(user).OK(c.addr(), code.SendMessage, testcluster.Send(c.name.Name, 0), []byte(bulk))
				other.expect(ok, c.acking(other.receive().GetReceiptHandle()))
			}
		})
	}
}

// startSmall returns a proxy with access control whose limits are easily reached.
func startSmall(t *testing.T) *client {
	var before unix.Rlimit
	check.NoError(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &before))
	check.NoError(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: openFiles, Max: before.Max}))
	restore := func(*proxy.Server) { check.NoError(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &before)) }
	defer restore(nil)
	return start(t, shared, fake.Guarded(keys{
		"authenticationWhitelist": "105", "authorizationWhitelist": "105",
		"grpcMaxConcurrentCalls": "100", "proxyBufferBytes": "1000000",
	}), restore, (*proxy.Server).ShrinkFixedLimits)
}

func (c *client) addr() string { return c.server.Addr().String() }

// connect returns a new remoting client of a user.
func (c *client) connect(user string) testcluster.Client {
	return testcluster.Client{T: c.T}.As(user, "pw")
}

func (c client) withID(id string) *client {
	c.ctx = metadata.AppendToOutgoingContext(c.Context(), "x-mq-client-id", id)
	return &c
}

// try makes a call, and returns its first status as an error unless it is OK.
func (c *client) try(req proto.Message) error {
	name := string(proto.MessageName(req).Name())
	_, err := exchange(c.ctx, c.conn, strings.TrimSuffix(strings.TrimSuffix(name, "Request"), "Command"), req)
	return err
}

func (c *client) queryRoute() error {
	return c.try(&mqv2.QueryRouteRequest{Topic: c.name, Endpoints: convert.Endpoints(c.addr())})
}

func (c *client) openSilently(streams int) {
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
	for range streams {
		check.Must(c.conn.NewStream(c.ctx, desc, "/"+mqv2.ServiceName+"/Telemetry"))
	}
}

// leaveUnread sends a large message, and reads only the status of its delivery.
func (c *client) leaveUnread() error {
	c = c.as("greedy")
	c.expect(ok, c.sending(bulk+bulk, &system{})) // It exceeds the windows of both ends of the stream.
	req := c.receiving(time.Minute)
	req.AutoRenew = false
	return c.try(req)
}

// idle opens more connections than any limit allows, which send only a text, and waits until the proxy
// closes one of them.
func (c *client) idle(text string) error {
	closed := make(chan error, openFiles)
	for range openFiles / 2 {
		conn := check.Must(net.Dial("tcp", c.addr()))
		c.Cleanup(func() { _ = conn.Close() })
		check.Must(conn.Write([]byte(text)))
		go func() {
			_, _ = io.Copy(io.Discard, conn)
			closed <- errEvicted
		}()
		if text != "" { // These must not be evicted before they have shown their protocol.
			time.Sleep(200 * time.Microsecond)
		}
	}
	select {
	case err := <-closed:
		return err
	case <-time.After(check.Timeout):
		return errors.New("no connection was closed")
	}
}
