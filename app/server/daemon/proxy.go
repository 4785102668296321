package daemon

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/proxy"
)

// ProxyBootLine is the line of Apache's proxy that scripts wait for.
const ProxyBootLine = "rocketmq-proxy startup successfully"

// proxyFlags holds the options of mqproxy and of mqbroker --enable-proxy.
type proxyFlags struct{ file, mode, brokerFile string }

func (p *proxyFlags) register(fs *flag.FlagSet, kind string) {
	add := func(value *string, short, long, usage string) {
		fs.StringVar(value, long, "", usage)
		fs.StringVar(value, short, "", "short for -"+long)
	}
	add(&p.file, "pc", "proxyConfigPath", "the proxy's JSON file")
	add(&p.brokerFile, "bc", "brokerConfigPath", "the properties file of a broker that runs with a proxy")
	if kind == "proxy" {
		add(&p.mode, "pm", "proxyMode", "cluster, or local to run a broker too")
	}
}

func serveProxy(ctx context.Context, d *daemon) error {
	f := d.flags
	f.proxy.file, f.file = cmp.Or(f.proxy.file, f.file), ""
	cfg, findings, err := loadProxy(f)
	if err != nil {
		return err
	}
	cfg.ProxyMode = cmp.Or(strings.ToUpper(f.proxy.mode), cfg.ProxyMode)
	switch cfg.ProxyMode {
	case "LOCAL":
		f.enableProxy = true
		return startBroker(ctx, d)
	case "CLUSTER":
	default:
		return fmt.Errorf("-pm is %q, but must be cluster or local", f.proxy.mode)
	}
	if err := d.accept(findings, cfg); err != nil {
		return err
	}
	if cfg.NamesrvAddr == "" && cfg.NamesrvDomain == "" {
		return errors.New("a proxy needs name servers: use -n, NAMESRV_ADDR or the setting namesrvAddr")
	}
	limits.RaiseHeapGrowth()
	p, err := proxy.New(cfg, proxy.Options{Log: d.startLog()})
	if err != nil {
		return err
	}
	d.announce(fmt.Sprintf("%s, address %s", ProxyBootLine, p.Addr()))
	return p.Run(ctx)
}

func loadProxy(f *serverFlags) (*conf.Proxy, []conf.Finding, error) {
	file := cmp.Or(f.proxy.file, conf.JavaProperties(os.LookupEnv)["com.rocketmq.proxy.configPath"],
		installedFile(os.Getenv("RMQ_PROXY_HOME"), "rmq-proxy.json"),
		installedFile(vfs.Home(os.Getenv("ROCKETMQ_HOME")), "rmq-proxy.json"))
	own := &serverFlags{file: file, names: f.names}
	cfg, findings, err := load[conf.Proxy](own)
	f.read = append(f.read, own.read...)
	return cfg, findings, err
}

// installedFile returns the path of a file in an installation's conf folder, or "" if it is missing.
func installedFile(home, name string) string {
	path := filepath.Join(home, "conf", name)
	if _, err := os.Stat(path); home == "" || err != nil {
		return ""
	}
	return path
}

// loadBroker reads a broker's configuration, and sets d.proxy if a proxy is to run with it.
func loadBroker(d *daemon) (*conf.Broker, []conf.Finding, error) {
	f := d.flags
	f.file = cmp.Or(f.file, f.proxy.brokerFile)
	if !f.enableProxy {
		return load[conf.Broker](f)
	}
	p, findings, err := loadProxy(f)
	if err != nil {
		return nil, nil, err
	}
	f.file = cmp.Or(f.file, p.BrokerConfigPath, installedFile(vfs.Home(p.RocketmqHome), "broker.conf"))
	f.names = p.NamesrvAddr
	b, more, err := load[conf.Broker](f)
	if err != nil {
		return nil, nil, err
	}
	if b.NamesrvAddr != "" {
		p.NamesrvDomain = "" // The proxy must ask the name servers at which its broker registers.
	} else if b.FetchNamesrvAddrByAddressServer {
		p.NamesrvDomain = b.RmqAddressServerDomain
		p.NamesrvDomainSubgroup = b.RmqAddressServerSubGroup
	} else {
		f.warnings = append(f.warnings, "the proxy cannot serve clients without namesrvAddr")
	}
	p.ProxyMode = "LOCAL"
	p.NamesrvAddr = b.NamesrvAddr
	p.RocketMQClusterName = b.BrokerClusterName
	d.signsAsFirstUser = p.InnerClientAuthenticationCredentials == "" && b.InnerClientAuthenticationCredentials == ""
	inheritAccessControl(p, b)
	if err := inheritTLS(p, b); err != nil {
		return nil, nil, err
	}
	p.BindAddress = cmp.Or(strings.TrimPrefix(p.BindAddress, "0.0.0.0"), b.BindAddress)
	if p.HealthPort == b.HealthPort {
		p.HealthPort = 0
	}
	if p.MetricsExporterType == "PROM" && b.MetricsExporterType == "PROM" &&
		p.MetricsPromExporterPort == b.MetricsPromExporterPort {
		p.MetricsExporterType = "DISABLE"
		f.warnings = append(f.warnings, "the proxy exports no metrics: it needs a metricsPromExporterPort of its own")
	}
	d.proxy = p
	return b, append(findings, more...), nil
}

// inheritTLS gives the proxy of local mode its broker's keys, except its own for its listeners.
func inheritTLS(p *conf.Proxy, b *conf.Broker) error {
	own := p.TLS
	if cmp.Or(own.TLSClientTrustCertPath, b.TLSClientTrustCertPath) != b.TLSClientTrustCertPath ||
		cmp.Or(own.ClusterTrustCertPath, b.ClusterTrustCertPath) != b.ClusterTrustCertPath {
		return errors.New(
			"in local mode, tls.client.trustCertPath and clusterTrustCertPath belong in the broker's file")
	}
	p.TLS = b.TLS
	p.TLSServerTrustCertPath = cmp.Or(own.TLSServerTrustCertPath, b.TLSServerTrustCertPath)
	p.TrustedProxyAddresses = cmp.Or(own.TrustedProxyAddresses, b.TrustedProxyAddresses)
	if own.TLSServerCertPath != "" {
		p.TLSServerCertPath = own.TLSServerCertPath
		p.TLSServerKeyPath = own.TLSServerKeyPath
		p.TLSServerKeyPassword = own.TLSServerKeyPassword
	}
	if own.TLSServerMode == "enforcing" {
		p.TLSServerMode = own.TLSServerMode
		p.TLSTestModeEnable = own.TLSTestModeEnable
	}
	if own.TLSServerNeedClientAuth != "none" {
		p.TLSServerNeedClientAuth = own.TLSServerNeedClientAuth
		p.TLSServerAuthClient = own.TLSServerAuthClient
	}
	return nil
}

// inheritAccessControl gives the proxy of local mode every check that its broker makes, so that it is
// not an easier way in.
func inheritAccessControl(p *conf.Proxy, b *conf.Broker) {
	if p.EnableACL && b.AuthenticationEnabled {
		p.AclEnable = false
	}
	if !p.AuthenticationEnabled && !p.AuthorizationEnabled && !p.AclEnable {
		p.AuthLogOnly = b.AuthLogOnly
	}
	p.AuthenticationEnabled = p.AuthenticationEnabled || b.AuthenticationEnabled
	p.AuthorizationEnabled = p.AuthorizationEnabled || b.AuthorizationEnabled
	p.AuthenticationWhitelist = cmp.Or(p.AuthenticationWhitelist, b.AuthenticationWhitelist)
	p.AuthorizationWhitelist = cmp.Or(p.AuthorizationWhitelist, b.AuthorizationWhitelist)
	p.InnerClientAuthenticationCredentials = cmp.Or(
		p.InnerClientAuthenticationCredentials, b.InnerClientAuthenticationCredentials, b.InitAuthenticationUser)
	if b.AclEnable {
		p.AclEnable = true
		p.AclFilePath = b.AclFilePath
		p.RocketmqHome = b.RocketmqHome
		p.MigrateAuthFromV1Enabled = b.MigrateAuthFromV1Enabled // The proxy then ignores the files too.
	}
}

// withProxy runs a broker, and the proxy of local mode if there is one. The proxy stops first.
// serve calls started when the broker is ready.
func withProxy(ctx context.Context, d *daemon, serve func(ctx context.Context, started func()) error) error {
	if d.proxy == nil {
		return serve(ctx, func() {})
	}
	p, err := proxy.New(d.proxy, proxy.Options{Log: d.log.Named("proxy"), Redirect: new(d.local.redirect)})
	if err != nil {
		return err
	}
	if d.signsAsFirstUser { // It follows that user's password, as its broker does. The file has only the first one.
		ctx = auth.WithLocalUsers(ctx)
	}
	brokerCtx, stopBroker := context.WithCancel(context.WithoutCancel(ctx))
	g := lifecycle.New(ctx)
	g.Go("proxy", func(ctx context.Context) error {
		defer stopBroker()
		return p.Run(ctx)
	})
	err = serve(brokerCtx, func() { d.log.Announce(fmt.Sprintf("%s, address %s", ProxyBootLine, p.Addr())) })
	return errors.Join(err, g.Stop())
}
