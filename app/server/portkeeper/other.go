//go:build !linux

package portkeeper

import (
	"context"
	"errors"
	"net"

	"go.uber.org/zap"
)

// Ports opens a broker's listeners. On this system they end with the broker.
type Ports struct {
	cfg Config
	log *zap.Logger
}

// NewPorts returns the ports of one run of a broker.
func NewPorts(cfg Config, log *zap.Logger) *Ports { return &Ports{cfg, log} }

// Listen binds addr.
func (*Ports) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// Run warns that this system has no port keeper.
func (p *Ports) Run(context.Context, Group) error {
	if p.cfg.Keep > 0 {
		p.log.Warn("the port keeper (the relay for a stopped broker's clients) needs Linux: " +
			"after a failover, clients wait for their next route poll")
	}
	return nil
}

// Main returns an error.
func Main() error {
	return errors.New("the port keeper (the relay for a stopped broker's clients) needs Linux; " +
		"the broker runs without it")
}
