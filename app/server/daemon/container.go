package daemon

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/container"
	"github.com/castor-mq/castor/app/server/serverlog"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
)

// ContainerKind is the kind of a broker container, as mqshutdown names it.
const ContainerKind = "brokerContainer"

func serveContainer(ctx context.Context, d *daemon) error {
	limits.LimitHeapGrowth()
	diagnostics.Log.Withhold("the log of a container also has lines of other brokers; read it on the host")
	cfg, findings, err := load[conf.Container](d.flags)
	if err != nil {
		return err
	}
	cfg.BrokerConfigPaths = cmp.Or(d.flags.brokerFiles, cfg.BrokerConfigPaths)
	brokers, err := container.LoadAll(cfg, os.LookupEnv)
	if err != nil {
		PrintFindings(findings)
		return err
	}
	components := []conf.Component{cfg}
	for _, b := range brokers {
		components = append(components, b.Config)
		findings = append(findings, b.Findings...)
	}
	if err := d.accept(findings, cfg); err != nil {
		return err
	}
	d.open = exposures(components...)
	c, err := container.New(cfg, brokers, container.Options{
		Log: d.startLog(), FS: d.fs, Clock: d.clock, Env: os.LookupEnv, BrokerLog: d.brokerLog,
		Started: func(id container.Identity) {
			d.log.Announce(fmt.Sprintf("Broker [%s-%d] %s", id.Name, id.ID, bootSuccess))
		},
	})
	if err != nil {
		return err
	}
	d.announce("The broker container " + bootSuccess)
	return c.Run(ctx)
}

// brokerLog opens the log of one broker of a container.
func (d *daemon) brokerLog(id container.Identity) (*zap.Logger, func()) {
	log, _ := serverlog.New(os.Stdout, d.flags.logLevel, d.flags.logJSON) // The level was accepted before.
	name := url.PathEscape(id.String())
	if dir := logDir(); dir != off {
		if err := log.OpenFile(filepath.Join(dir, name), "broker"); err != nil {
			d.log.Warn("cannot open a broker's log file; it logs to standard output only", zap.Error(err))
		}
	}
	return log.Named(name), log.Close
}
