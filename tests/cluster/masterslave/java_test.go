package masterslave

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// dialAsJavaSlave reports an empty log in Java's classic protocol.
func (n *node) dialAsJavaSlave() net.Conn {
	var info header.ExchangeHAInfoResponse
	check.NoError(n.T, n.call(code.ExchangeBrokerHAInfo, &header.ExchangeHAInfoRequest{}, nil).Decode(&info))
	conn := n.Dial(info.MasterHAAddress)
	check.NoError(n.T, conn.SetDeadline(time.Now().Add(time.Minute)))
	check.NoError(n.T, binary.Write(conn, binary.BigEndian, int64(0)))
	return conn
}

// copyLog acknowledges each frame in two steps, and returns the log when the connection ends.
func copyLog(conn net.Conn) []byte {
	var log bytes.Buffer
	var head struct {
		Offset int64
		Size   int32
	}
	for binary.Read(conn, binary.BigEndian, &head) == nil && head.Offset == int64(log.Len()) {
		n, _ := io.CopyN(&log, conn, int64(head.Size))
		_ = binary.Write(conn, binary.BigEndian, []int64{head.Offset + n/2, head.Offset + n})
	}
	return log.Bytes()
}

func TestJavaSlaveIsRefusedByDefault(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master := newCluster(t, nil).broker("a", "SYNC_MASTER", 0, nil)
		if log := copyLog(master.dialAsJavaSlave()); len(log) > 0 {
			t.Fatalf("received %d bytes of the log", len(log))
		}
	})
}

func TestJavaSlaveGetsEverySegmentAndCounts(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{"enableJavaReplication": "true", "inSyncReplicas": "2"})
		master, large := c.broker("a", "SYNC_MASTER", 0, nil), strings.Repeat("x", 600<<10)
		master.create()
		master.send(code.FlushSlaveTimeout, large)
		master.send(code.FlushSlaveTimeout, large)
		conn, copied := master.dialAsJavaSlave(), make(chan []byte, 1)
		go func() { copied <- copyLog(conn) }()
		master.awaitStatus("acknowledged", oneSlaveInSync)
		master.send(code.Success, large)
		c.broker("a", "SLAVE", 2, nil)
		master.awaitStatus("acknowledged", "1 of 2 slaves")
		master.kill()
		if n := bytes.Count(<-copied, []byte(large)); n != 3 {
			t.Fatalf("the slave has %d of 3 messages", n)
		}
	})
}

func TestSlaveBeyondTheGapIsNotWaitedFor(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master := newCluster(t, nil).broker("a", "SYNC_MASTER", 0, keys{
			"enableJavaReplication": "true", "inSyncReplicas": "2", "haMaxGapNotInSync": "100000",
			"slaveTimeout": "3600000", "syncFlushTimeout": "3600000",
		})
		master.create()
		master.dialAsJavaSlave()
		master.awaitStatus("acknowledged", oneSlaveInSync)
		master.send(code.FlushSlaveTimeout, strings.Repeat("x", 100000))
		status := master.call(code.GetBrokerHAStatus, nil, nil).Body
		if !bytes.Contains(status, []byte(`"inSync":false`)) {
			t.Fatalf("the slave is not connected and out of sync: %s", status)
		}
	})
}
