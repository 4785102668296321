package devcmd

import (
	"context"
	"errors"
	"fmt"
	"net"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/cli/consolecmd"
	"github.com/castor-mq/castor/app/console"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/proxy"
)

// runDevProxy serves the cluster of castor dev until it stops.
func runDevProxy(c *dev.Cluster, port int) error {
	cfg := conf.Default[conf.Proxy]()
	cfg.NamesrvAddr = c.Names
	cfg.BindAddress = "127.0.0.1"
	cfg.GrpcServerPort = int32(port)
	cfg.RemotingListenPort = -1
	p, err := proxy.New(cfg, proxy.Options{Log: c.Log().Named("proxy")})
	if err != nil { // The cluster is useful without a proxy.
		fmt.Printf("There is no proxy for gRPC clients; try another -proxy-port: %v\n", err)
		<-c.Context().Done()
		return nil
	}
	fmt.Printf("gRPC clients use the endpoint %s.\n", p.Addr())
	return p.Run(c.Context())
}

// withDevConsole serves a console of the cluster until run returns.
func withDevConsole(c *dev.Cluster, run func() error) error {
	ctx, stop := context.WithCancel(c.Context())
	served := make(chan error, 1)
	go func() { served <- serveDevConsole(ctx, c.Names) }()
	err := run()
	stop()
	return errors.Join(err, <-served)
}

// serveDevConsole serves the console of castor dev, on a free port if the usual one is taken.
func serveDevConsole(ctx context.Context, nameServer string) error {
	cfg := console.Config{Listen: fmt.Sprint("127.0.0.1:", consolecmd.Port), Log: zap.NewNop()}
	cfg.Admin.NameServers = []string{nameServer}
	noEnvironment := func(string) string { return "" }
	err := consolecmd.Serve(ctx, cfg, noEnvironment)
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "listen" {
		cfg.Listen = "127.0.0.1:0"
		return consolecmd.Serve(ctx, cfg, noEnvironment)
	}
	return err
}
