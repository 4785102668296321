package broker

import (
	"context"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/namesrv"
)

// startVirtualNameServer returns the address of a name server on the test's simulated network. It admits
// every broker, so that the brokers' own checks meet the strangers.
func startVirtualNameServer(t *testing.T) string {
	host, network := newHost(t)
	cfg := conf.Default[conf.Namesrv]()
	cfg.BindAddress = host
	cfg.ClusterAuthMode = "permissive"
	s := check.Must(namesrv.New(cfg, namesrv.Options{
		Log: zap.NewNop(), Clock: clock.Real{}, FS: vfs.NewMem(clock.Real{}), Net: network,
	}))
	run := lifecycle.New(context.Background())
	run.Go("name server", s.Run)
	t.Cleanup(func() { check.NoError(t, run.Stop()) })
	return host + ":9876"
}

func TestEmptyBrokerWaitsForOneThatHasLeft(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		keys := map[string]string{
			"enableControllerMode": "true", "controllerAddr": startController(t), "haListenPort": "0",
			"minInSyncReplicas": "1", "namesrvAddr": startVirtualNameServer(t), "listenPort": "10911",
		}
		old := startBroker(t, keys)
		old.client.send("T", 0, "kept")
		time.Sleep(time.Second)
		old.stop()

		keys["controllerAddr"] = startController(t)
		empty := startBroker(t, keys)
		time.Sleep(5 * time.Second)
		check.Equal(t, "the empty broker is master", empty.ha.Role().IsMaster, false)
		old.keys["controllerAddr"] = keys["controllerAddr"]
		old.start()
		empty.until("the empty broker has the old group's message", func() bool {
			_, end := empty.offsets.Bounds("T", 0)
			return end == 1
		})
	})
}
