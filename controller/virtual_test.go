package controller

import (
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting"
)

var inVirtualTime = simnet.InVirtualTime

// networkOf returns nil for a test that runs in real time.
func networkOf(t *testing.T) netw.Network {
	if n := simnet.Of(t); n != nil {
		return n.Endpoint(simnet.Loopback)
	}
	return nil
}

// plainText returns the settings of connections without TLS on the test's network.
func plainText(t *testing.T) *remoting.TLS {
	tls := check.Must(remoting.NewTLS(conf.TLS{TLSServerMode: "disabled"}, vfs.OS{}, clock.Real{}, zap.NewNop()))
	tls.UseNetwork(networkOf(t))
	return tls
}
