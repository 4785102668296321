package daemon

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/service"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/telemetry"
)

// waitsWhenRetired reports whether a broker with a retired store keeps running instead of failing.
// That is for supervisors that start every process again, whatever its exit code.
func waitsWhenRetired() (bool, error) {
	value := cmp.Or(os.Getenv("CASTOR_WHEN_RETIRED"), "exit")
	if value != "exit" && value != "wait" {
		return false, fmt.Errorf("CASTOR_WHEN_RETIRED is %q, but must be exit or wait", value)
	}
	return value == "wait", nil
}

// awaitRemoval answers the probes as live and not ready until ctx ends. It exports no metrics, so
// the alerts excuse it as they do a retired broker that has ended.
func awaitRemoval(ctx context.Context, cfg *conf.Broker, reason error, log *zap.Logger) error {
	probes := telemetry.Options{Keys: conf.Metrics{HealthPort: cfg.HealthPort}, BindAddress: cfg.BindAddress, Log: log}
	if cfg.HealthPort == 0 && cfg.MetricsExporterType == "PROM" {
		probes.Keys.HealthPort = cfg.MetricsPromExporterPort
		probes.BindAddress = cmp.Or(cfg.MetricsPromExporterHost, cfg.BindAddress)
	}
	endpoint, err := telemetry.Open(probes)
	if err != nil {
		return err
	}
	defer endpoint.Close()
	endpoint.Attach(telemetry.Source{Ready: func() error { return reason }})
	service.Started()
	log.Warn("this broker is retired: it serves nothing, and waits to be removed", zap.Error(reason))
	return endpoint.Run(ctx)
}
