package registrar

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
)

const resolveTimeout = 10 * time.Second

// Addr returns the advertised address. It follows brokerIP1 and listenPort at run time.
func (r *Registrar) Addr() string {
	c := r.opts.Config()
	return JoinHostPort(c.BrokerIP1, cmp.Or(int(c.ListenPort), r.opts.BoundPort))
}

// JoinHostPort is net.JoinHostPort for a host that may already be in brackets.
func JoinHostPort(host string, port int) string {
	return net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(port))
}

// StoreHost resolves brokerIP1 to the address that records and message ids carry. Like Java, it
// prefers IPv4.
func StoreHost(brokerIP1 string) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", strings.Trim(brokerIP1, "[]"))
	if err != nil {
		return netip.Addr{}, fmt.Errorf("brokerIP1=%s is neither an address nor a known host: %w", brokerIP1, err)
	}
	i := slices.IndexFunc(addrs, func(a netip.Addr) bool { return a.Unmap().Is4() })
	return addrs[max(i, 0)].Unmap(), nil
}

// CheckListeners returns an error if the configured ports collide or their hosts cannot be bound.
// It does not bind the ports themselves, which stay closed until the store has recovered.
func CheckListeners(c *conf.Broker) error {
	type listener struct {
		hostKey, host, portKey string
		port                   int32
	}
	listeners := []listener{
		{"bindAddress", c.BindAddress, "listenPort", c.ListenPort},
		{"bindAddress", c.BindAddress, "fastListenPort", c.FastListenPort},
	}
	if c.EnableControllerMode {
		listeners = append(listeners, listener{"bindAddress", c.BindAddress, "haListenPort", c.HaListenPort})
	}
	if c.MetricsExporterType == "PROM" {
		host := cmp.Or(c.MetricsPromExporterHost, c.BindAddress)
		listeners = append(listeners,
			listener{"metricsPromExporterHost", host, "metricsPromExporterPort", c.MetricsPromExporterPort})
	}
	sharesMetricsPort := c.MetricsExporterType == "PROM" && c.HealthPort == c.MetricsPromExporterPort
	if c.HealthPort != 0 && !sharesMetricsPort {
		listeners = append(listeners, listener{"bindAddress", c.BindAddress, "healthPort", c.HealthPort})
	}
	for i, l := range listeners {
		for _, other := range listeners[:i] {
			if l.port > 0 && l.port == other.port && l.host == other.host {
				return fmt.Errorf("%s and %s are both %d; give each listener its own port",
					other.portKey, l.portKey, l.port)
			}
		}
		// A UDP socket cannot take away a TCP port that another process is about to bind.
		probe, err := net.ListenPacket("udp", JoinHostPort(l.host, 0))
		if err != nil {
			return fmt.Errorf("%s=%s is not an address of this machine: %w", l.hostKey, l.host, err)
		}
		_ = probe.Close()
	}
	return nil
}
