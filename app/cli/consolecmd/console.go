// Package consolecmd implements castor console.
package consolecmd

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/console"
	"github.com/castor-mq/castor/app/server/serverlog"
	"github.com/castor-mq/castor/app/server/service"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/pemfile"
	"github.com/castor-mq/castor/internal/base/vfs"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
)

// Port is the default port of the console.
const Port = 8082

// Run serves the web console.
func Run(ctx context.Context, args []string) (err error) {
	defer func() { err = service.Ended(err) }()
	var cfg console.Config
	fs := flag.NewFlagSet("castor console", flag.ContinueOnError)
	names := fs.String("n", os.Getenv("NAMESRV_ADDR"), "name servers as host:port, separated by semicolons")
	fs.StringVar(&cfg.Listen, "listen", fmt.Sprint("127.0.0.1:", Port),
		"address; any but loopback implies -login")
	fs.BoolVar(&cfg.RequireLogin, "login", false, "require a login as a user of the brokers")
	fs.BoolVar(&cfg.Open, "open", false, "let -listen and -host imply no login, as in a container")
	cli.ListFlag(fs, "host", "a DNS `name` of the console, which implies -login", func(name string) error {
		cfg.Hosts = append(cfg.Hosts, name)
		return nil
	})
	fs.StringVar(&cfg.Label, "label", "", "a `text` to show on every page, such as production")
	certFile := fs.String("cert", "", "PEM certificate for HTTPS")
	keyFile := fs.String("key", "", "PEM private key for HTTPS")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	cfg.Admin.NameServers = remote.SplitAddrs(*names)
	if len(cfg.Admin.NameServers) == 0 {
		cfg.Admin.NameServers = cli.OS().TryLocalNameServer()
	}
	if len(cfg.Admin.NameServers) == 0 {
		return errors.New(cli.NameServerAdvice)
	}
	if log := serverlog.ForJournal(); log != nil {
		cfg.Log = log.Named("console")
	} else {
		cfg.Log, err = zap.NewProduction()
		if err != nil {
			return err
		}
	}
	if *certFile != "" || *keyFile != "" {
		g := lifecycle.New(ctx)
		defer g.Stop() //nolint:errcheck // Following files does not fail.
		cfg.TLS, err = followPair(g, *certFile, *keyFile, cfg.Log)
		if err != nil {
			return fmt.Errorf("-cert and -key: %w", err)
		}
	}
	return Serve(ctx, cfg, os.Getenv)
}

// followPair returns a configuration that shows the latest certificate in the files, while g runs.
func followPair(g *lifecycle.Group, certFile, keyFile string, log *zap.Logger) (*tls.Config, error) {
	for _, path := range []string{certFile, keyFile} {
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // A pipe can be read only once.
			pair, err := pemfile.ReadPair(certFile, keyFile)
			return &tls.Config{Certificates: []tls.Certificate{pair}}, err
		}
	}
	keys := conf.TLS{TLSServerMode: "enforcing", TLSServerCertPath: certFile, TLSServerKeyPath: keyFile}
	files, err := remoting.NewTLS(keys, vfs.OS{}, clock.Real{}, log) //nolint:forbidigo // It is a server's.
	if err != nil {
		return nil, err
	}
	g.Go("certificates", files.Run)
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) { return files.Server(), nil }
	return &tls.Config{GetConfigForClient: current}, nil
}

// Serve prints the address of a console, and runs it until ctx ends.
func Serve(ctx context.Context, cfg console.Config, getenv func(string) string) error {
	transport, err := console.NewTransport(getenv)
	if err != nil {
		return err
	}
	defer transport.Close()
	cfg.Admin.Transport = transport
	cfg.Cluster = getenv(cli.ClusterVariable)
	s, err := console.New(cfg)
	if err != nil {
		return err
	}
	if s.RequiresLogin() && cfg.TLS == nil {
		cfg.Log.Warn("passwords are not encrypted; use -cert and -key, or an HTTPS proxy")
	}
	fmt.Printf("%sThe console is at %s\n", serverlog.InfoPrefix(os.Stdout), s.URL())
	service.Started()
	return s.Run(ctx)
}
