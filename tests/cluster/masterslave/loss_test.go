package masterslave

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli/storecmd"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// readFrom pulls from an offset on as a running consumer does, and returns what it gets.
func (n *node) readFrom(offset int64) string {
	var texts []string
	for range 3 {
		var h header.PullMessageResponse
		reply := n.pull(topic, offset)
		check.NoError(n.T, reply.Decode(&h))
		if code.Response(reply.Code) == code.Success {
			texts = append(texts, testcluster.Texts(n.T, reply)...)
		}
		offset = h.NextBeginOffset
	}
	return fmt.Sprint(texts)
}

// afterALoss returns a single broker that had the messages "kept", "lost" and "lost", and has "kept", a, b and c.
func afterALoss(t *testing.T, hasOffset bool) *node {
	n := newCluster(t, keys{"flushDiskType": "ASYNC_FLUSH"}).broker("a", "ASYNC_MASTER", 0, nil)
	n.create()
	n.send(code.Success, "kept")
	if hasOffset {
		n.commit(1)
	}
	n.losePower(func() {
		n.send(code.Success, "lost")
		n.send(code.Success, "lost")
	})
	n.start(nil)
	for _, text := range []string{"a", "b", "c"} {
		n.send(code.Success, text)
	}
	return n
}

func TestRunningConsumerSkipsNothingAfterASingleBrokerHasLostPower(t *testing.T) {
	for name, hasOffset := range map[string]bool{"with an offset": true, "without one": false} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				n := afterALoss(t, hasOffset)
				time.Sleep(time.Minute) // The store is no longer torn by then, so the restart depends on the log.
				n.stop()
				n.start(nil)
				check.Equal(t, "what the consumer gets", n.readFrom(3), "[a b c]")
				check.Equal(t, "what it gets when it seeks", n.readFrom(3), "[c]")
			})
		})
	}
}

func TestMarkOfALossEnds(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		n := afterALoss(t, false)
		time.Sleep(11 * time.Minute)
		n.send(code.Success, "d")
		n.stop()
		n.start(nil)
		n.send(code.Success, "e")
		check.Equal(t, "what a new group gets from its own offset", n.readFrom(6), "[]")
		check.Equal(t, "and from an earlier one", n.readFrom(5), "[e]")
	})
}

func TestPowerCutWithoutSyncsIsReportedUntilItIsDismissed(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		n := afterALoss(t, false)
		isReportedAfterARestart := func() bool {
			time.Sleep(2 * time.Hour)
			n.stop()
			n.start(nil)
			return bytes.Contains(n.call(code.GetMissed, nil, []byte("{}")).Body, []byte(adminext.Unclean))
		}
		check.Equal(t, "the report", isReportedAfterARestart(), true)
		check.NoError(t, n.call(code.DismissMissed, nil, []byte("{}")).Err())
		check.Equal(t, "the dismissed report", isReportedAfterARestart(), false)
	})
}

func TestRunningConsumerSkipsNothingAfterAnAcceptedLoss(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		n := newCluster(t, nil).broker("a", "ASYNC_MASTER", 0, nil)
		n.create()
		n.send(code.Success, "kept")
		n.send(code.Success, "the newest")
		n.commit(1)
		n.stop()
		path := n.StorePath("commitlog", fmt.Sprintf("%020d", 0))
		log := check.Must(os.ReadFile(path))
		at := bytes.Index(log, []byte("the newest"))
		clear(log[at-80 : at])
		file := filepath.Join(t.TempDir(), "broker.conf")
		settings := "mappedFileSizeCommitLog=1048576\nmaxHashSlotNum=100\nstorePathRootDir=" + n.StorePath()
		check.NoError(t, errors.Join(os.WriteFile(path, log, 0o600), os.RemoveAll(n.StorePath("consumequeue")),
			os.Remove(n.StorePath("castor.queues")), os.WriteFile(file, []byte(settings), 0o600)))
		check.NoError(t, storecmd.AcceptLoss(t.Context(), []string{"-c", file}))
		n.start(nil)
		n.send(code.Success, "a")
		n.send(code.Success, "b")
		check.Equal(t, "what the consumer gets", n.readFrom(2), "[a b]")
	})
}
