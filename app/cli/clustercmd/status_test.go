package clustercmd

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func TestTheVerdictIsTheLastLineOnATerminal(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{Brokers: 1})}
		d.mqadmin("updateBrokerConfig -b " + d.Brokers[0].Addr + " -k brokerPermission -v 4")
		for _, line := range []string{"status", "status -wait 1s"} {
			d.expect(line, 1, "^castor status: .*cannot take sends", `^not healthy: .*\n\z`)
		}
	})
}
