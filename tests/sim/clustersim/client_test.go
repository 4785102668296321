package clustersim

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// client speaks the remoting protocol from one host.
type client struct {
	*remoting.Client
	admin *adminclient.Client
}

// newClient returns a client. onCheck serves the brokers' transaction checks.
func newClient(n netw.Network, onCheck func(*remoting.Request) error) *client {
	tls, err := remoting.NewTLS(conf.TLS{TLSServerMode: "disabled"}, vfs.OS{}, clock.Real{}, zap.NewNop())
	must(err)
	tls.UseNetwork(n)
	routes := []remoting.Route{{Code: code.CheckTransactionState, Serve: onCheck}}
	c := &client{Client: tls.NewClient(remoting.NewRouter(zap.NewNop(), routes))}
	c.UseEncoding(header.Binary)
	c.admin = adminclient.New(adminclient.Config{
		NameServers: []string{namesrvAddr}, Transport: c, Timeout: workload.RequestTimeout,
	})
	return c
}

// Call closes the connection after a timeout, as Java's client does.
func (c *client) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, body []byte,
) (*remoting.Reply, error) {
	reply, err := c.Client.Call(ctx, addr, rc, h, body)
	if errors.Is(err, context.DeadlineExceeded) {
		c.Drop(addr)
	}
	return reply, err
}

func (c *client) do(addr string, rc code.Request, h header.Appender, body []byte) error {
	return c.admin.Do(context.Background(), addr, cluster.Request{Code: rc, Header: h, Body: body})
}

// mqadmin runs a command, and returns what it has printed.
func (c *client) mqadmin(format string, args ...any) (string, error) {
	var out strings.Builder
	line := fmt.Sprintf(format, args...) + " -n " + namesrvAddr
	err := mqadmin.RunOver(context.Background(), c, strings.Fields(line), &out)
	return out.String(), err
}
