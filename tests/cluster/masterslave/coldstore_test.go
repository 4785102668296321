package masterslave

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
)

func TestNewSlaveReadsColdStorage(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{
			"coldStorePath": t.TempDir(), "coldStoreReadTimeout": "30000", "mappedFileSizeCommitLog": "65536",
			"fileReservedTime": "0", "cleanResourceInterval": "100", "slaveReadEnable": "true",
			"deleteWhen": "0;1;2;3;4;5;6;7;8;9;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
		})
		master := c.broker("a", "ASYNC_MASTER", 0, nil)
		master.create()
		old := strings.Repeat("o", 40_000)
		master.send(code.Success, old)
		master.send(code.Success, strings.Repeat("n", 40_000))
		master.awaitStatus("commitLogMinOffset", "65536")

		slave := c.broker("a", "SLAVE", 1, nil)
		slave.awaitStatus("coldStoreSegments", "1")
		slave.awaitStatus("coldStoreRestoring", "false")
		slave.awaitStatus("commitLogMinOffset", "65536")
		master.kill()
		if reply := slave.pull(topic, 0); !strings.Contains(string(reply.Body), old) {
			t.Fatalf("the slave does not serve the cold message: %v", reply.Err())
		}
	})
}
