package doctorcmd

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/format"
)

// clusterExposures lists the access that a broker, its name servers and its controllers leave open.
// A server that does not answer or refuses to show its configuration is not listed.
func clusterExposures(
	ctx context.Context, admin *adminclient.Client, broker map[string]string, level format.Level,
) []string {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	// Only a request without a signature shows whether users have closed a server.
	unsigned := admin.Config
	unsigned.Credentials = auth.Credentials{}
	stranger := &adminclient.Client{Client: cluster.New(unsigned), Clock: admin.Clock}
	var servers []string
	var mu sync.Mutex
	var calls sync.WaitGroup
	ask := func(list string, read func(context.Context, string) (map[string]string, error), line string) {
		addrs, _ := conf.Addrs(list)
		for _, addr := range addrs {
			calls.Go(func() {
				if config, err := read(ctx, addr); err == nil && !membership.Enforced(config) {
					mu.Lock()
					defer mu.Unlock()
					servers = append(servers, fmt.Sprintf(line, addr))
				}
			})
		}
	}
	ask(broker["namesrvAddr"], stranger.NameServerConfig,
		"name server %s: anyone can register brokers and delete routes")
	ask(broker["controllerAddr"], stranger.ControllerConfig, "controller %s: anyone can elect masters and join raft")
	calls.Wait()
	slices.Sort(servers)
	open := membership.Exposures(broker, level)
	if broker["metricsExporterType"] == "PROM" {
		open = append(open, "anyone who reaches metricsPromExporterPort can read the names of topics and groups")
	}
	return append(open, servers...)
}
