package testcluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Client sends a test's requests.
type Client struct {
	T         testing.TB
	Transport *remoting.Client
	Net       netw.Network // For the test's other clients and tools. It is nil in real time.
}

// NewClient returns a client that is closed with the test. config is nil for plain connections.
func NewClient(t testing.TB, config *tls.Config) Client { return newClient(t, nil, config) }

// NewServingClient is NewClient for a plain client whose handler answers the requests of servers.
func NewServingClient(t testing.TB, h remoting.Handler) Client { return newClient(t, h, nil) }

func newClient(t testing.TB, h remoting.Handler, config *tls.Config) Client {
	c := Client{T: t}
	if hosts := hostsOf(t); hosts == nil {
		c.Transport = remoting.NewClient(h, config)
	} else {
		check.Equal(t, "TLS in virtual time", config, nil)
		c.Net = hosts(loopback)
		plain := check.Must(remoting.NewTLS(conf.TLS{TLSServerMode: "disabled"}, vfs.OS{}, clock.Real{}, zap.NewNop()))
		plain.UseNetwork(c.Net)
		c.Transport = plain.NewClient(h)
	}
	t.Cleanup(c.Transport.Close)
	return c
}

// As returns a new client that signs as a user, or not at all if the name is empty.
func (c Client) As(name, password string) Client {
	c = NewClient(c.T, nil)
	c.Transport.SignWith(auth.Credentials{AccessKey: name, SecretKey: password}.Sign)
	return c
}

// Call returns a refusal both as the reply and as an error. The reply is nil if none came.
func (c Client) Call(addr string, rc code.Request, h header.Appender, data []byte) (*remoting.Reply, error) {
	return c.CallWithin(timeout, addr, rc, h, data)
}

// CallWithin is Call for a server that may hang.
func (c Client) CallWithin(
	limit time.Duration, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	r, err := c.Transport.Call(ctx, addr, rc, h, data)
	if err != nil {
		return nil, err
	}
	return r, r.Err()
}

// Reply sends a request that must be answered, with any code.
func (c Client) Reply(addr string, rc code.Request, h header.Appender, data []byte) *remoting.Reply {
	c.T.Helper()
	r, err := c.Call(addr, rc, h, data)
	if r == nil {
		c.T.Fatalf("%s to %s: %v", rc, addr, err)
	}
	return r
}

// OK sends a request that must succeed.
func (c Client) OK(addr string, rc code.Request, h header.Appender, data []byte) *remoting.Reply {
	c.T.Helper()
	r, err := c.Call(addr, rc, h, data)
	if err != nil {
		c.T.Fatalf("%s to %s: %v", rc, addr, err)
	}
	return r
}

// Served is OK for a broker whose group may still be waiting for its master.
func (c Client) Served(addr string, rc code.Request, h header.Appender, data []byte) (r *remoting.Reply) {
	c.T.Helper()
	check.Succeeds(c.T, func() (err error) {
		r, err = c.Call(addr, rc, h, data)
		return err
	}, NoMaster)
	return r
}

// Status returns what mqadmin brokerStatus prints.
func (c Client) Status(addr string) map[string]string {
	c.T.Helper()
	return Body[body.KVTable](c.T, c.OK(addr, code.GetBrokerRuntimeInfo, nil, nil)).Table
}

// AwaitStatus waits until a value of a broker's Status contains a text.
func (c Client) AwaitStatus(addr, key, want string) {
	c.T.Helper()
	check.Until(c.T, fmt.Sprintf("%s of %s has %q", key, addr, want), func() (any, bool) {
		got := c.Status(addr)[key]
		return got, strings.Contains(got, want)
	})
}

// Dial opens a connection for a test that writes its own bytes. It is closed with the test.
func (c Client) Dial(addr string) net.Conn {
	c.T.Helper()
	conn, err := netw.Dial(c.T.Context(), c.Net, addr)
	check.NoError(c.T, err)
	c.T.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Get returns an HTTP page, whatever its status. It leaves no connection open.
func (c Client) Get(addr, path string) string {
	c.T.Helper()
	_, page := c.GetWithStatus(addr, path)
	return page
}

// GetWithStatus is Get with the status code of the response.
func (c Client) GetWithStatus(addr, path string) (status int, page string) {
	c.T.Helper()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return netw.Dial(ctx, c.Net, addr) }
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	r, err := client.Get("http://" + addr + path)
	check.NoError(c.T, err)
	text, err := io.ReadAll(r.Body)
	check.NoError(c.T, errors.Join(err, r.Body.Close()))
	return r.StatusCode, string(text)
}

// Body decodes the JSON of a reply.
func Body[T any](t testing.TB, r *remoting.Reply) (value T) {
	t.Helper()
	check.NoError(t, fastjson.UnmarshalTrusted(r.Body, &value))
	return value
}

// Texts returns the bodies of the messages in the reply to a pull or a pop.
func Texts(t testing.TB, r *remoting.Reply) (texts []string) {
	t.Helper()
	var v message.View
	for rest := r.Body; len(rest) > 0; rest = rest[v.Size():] {
		check.NoError(t, v.Parse(rest))
		texts = append(texts, string(v.Body()))
	}
	return texts
}

// NewTopic is the header that creates a topic.
func NewTopic(name string, queues int32) *header.CreateTopicRequest {
	return &header.CreateTopicRequest{
		Topic: name, DefaultTopic: "TBW102", ReadQueueNums: queues, WriteQueueNums: queues, Perm: 6,
		TopicFilterType: "SINGLE_TAG",
	}
}

// Send is the header of a send. It takes the names and values of properties in turn.
func Send(topic string, queue int32, props ...string) *header.SendMessageRequest {
	var encoded []byte
	for pair := range slices.Chunk(props, 2) {
		encoded = message.AppendProp(encoded, pair[0], pair[1])
	}
	return &header.SendMessageRequest{
		ProducerGroup: "p", Topic: topic, DefaultTopic: "TBW102", DefaultTopicQueueNums: 4, QueueID: queue,
		BornTimestamp: time.Now().UnixMilli(), Properties: string(encoded),
	}
}

// Pull is the header of a pull that takes any message and does not wait.
func Pull(group, topic string, queue int32, offset int64) *header.PullMessageRequest {
	return &header.PullMessageRequest{
		ConsumerGroup: group, Topic: topic, QueueID: queue, QueueOffset: offset, MaxMsgNums: 32,
		SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
	}
}

// Commit is the header that commits a group's offset.
func Commit(group, topic string, queue int32, offset int64) *header.UpdateConsumerOffsetRequest {
	return &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: group, Topic: topic, QueueID: header.Some(queue), CommitOffset: header.Some(offset),
	}
}
