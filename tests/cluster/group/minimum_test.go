package group

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

var withMetrics = map[string]string{"metricsExporterType": "PROM", "metricsPromExporterPort": "0"}

// outage sends ten messages to topic T, and kills all brokers but the master or but one replica.
func (f *fixture) outage(masterSurvives bool) (survivor *dev.Server, killed []*dev.Server, sent []string) {
	f.T.Helper()
	master := f.AwaitMaster("")
	f.makeTopic(master, "T")
	for i := range 10 {
		sent = append(sent, fmt.Sprint(i))
		check.NoError(f.T, f.send(master, "T", 0, sent[i]))
	}
	for _, b := range f.Brokers { // Below the minimum, a replica serves what it knows to be confirmed.
		f.until("every replica knows the confirm offset", func() bool { return len(f.texts(b.Addr, "T", 0)) == len(sent) })
	}
	for _, b := range f.Brokers {
		if survivor == nil && (b.Addr == master) == masterSurvives {
			survivor = b
			continue
		}
		killed = append(killed, b)
	}
	f.Crash(killed...)
	return survivor, killed, sent
}

// awaitGuarantee waits until the sentence that mqadmin status prints contains text.
func (f *fixture) awaitGuarantee(b *dev.Server, text string) {
	f.T.Helper()
	f.until(text, func() bool {
		return strings.Contains(string(f.OK(b.Addr, code.GetBrokerRuntimeInfo, nil, nil).Body), text)
	})
}

func (f *fixture) wantGauge(b *dev.Server, name, want string) {
	f.T.Helper()
	line := regexp.MustCompile(`(?m)^` + name + `\{.*`).FindString(f.Get(b.Metrics(), "/metrics"))
	if !strings.HasSuffix(line, " "+want) {
		f.T.Errorf("want %s %s, got %q", name, want, line)
	}
}

func (f *fixture) tryLock(addr, client string) bool {
	r, err := f.Call(addr, code.LockBatchMQ, nil, fastjson.Marshal(&body.LockBatchRequestBody{
		ConsumerGroup: "c", ClientID: client, MqSet: []body.MessageQueue{{Topic: "T", BrokerName: dev.Group}},
	}))
	var got body.LockBatchResponseBody
	return err == nil && fastjson.Unmarshal(r.Body, &got) == nil && len(got.LockOKMQSet) == 1
}

func forEachSurvivor(t *testing.T, test func(t *testing.T, masterSurvives bool)) {
	t.Parallel()
	for _, survivor := range []string{"master", "replica"} {
		t.Run(survivor, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) { test(t, survivor == "master") })
		})
	}
}

func TestPairContinuesWithOneCopy(t *testing.T) {
	forEachSurvivor(t, func(t *testing.T, masterSurvives bool) {
		f := startBrokers(t, 2, withMetrics)
		survivor, killed, sent := f.outage(masterSurvives)
		f.awaitGuarantee(survivor, "the master alone has the message")
		check.NoError(t, f.send(survivor.Addr, "T", 0, "alone"))
		f.wantGauge(survivor, "rocketmq_go_single_copy", "1")

		f.Restart(killed[0])
		f.awaitGuarantee(survivor, "all 2 replicas")
		f.wantGauge(survivor, "rocketmq_go_single_copy", "0")
		f.Kill(survivor)
		f.awaitGuarantee(killed[0], "the master alone has the message")
		if got := f.texts(killed[0].Addr, "T", 0); !slices.Equal(got, append(sent, "alone")) {
			t.Errorf("messages %v", got)
		}
	})
}

func TestBelowMinimumServesOnlyConsumers(t *testing.T) {
	forEachSurvivor(t, func(t *testing.T, masterSurvives bool) {
		f := start(t, testcluster.Merge(withMetrics, map[string]string{"lockInStrictMode": "false"}))
		survivor, killed, sent := f.outage(masterSurvives)
		addr := survivor.Addr
		wantRefusal := func() {
			t.Helper()
			e, ok := errors.AsType[*code.Error](f.send(addr, "T", 0, "refused"))
			if !ok || e.Code != code.ServiceNotAvailable || !strings.Contains(e.Error(), "minInSyncReplicas") {
				t.Errorf("a send below the minimum: %v", e)
			}
		}
		f.awaitGuarantee(survivor, "nothing is acknowledged")
		wantRefusal()

		f.until("a new orderly consumer gets its lock", func() bool { return f.tryLock(addr, "one") })
		if got := f.texts(addr, "T", 0); !slices.Equal(got, sent) {
			t.Errorf("messages %v", got)
		}
		f.OK(addr, code.UpdateConsumerOffset, testcluster.Commit("c", "T", 0, 10), nil)
		wantRefusal()
		f.wantGauge(survivor, "rocketmq_go_acknowledging", "0")
		f.wantGauge(survivor, "rocketmq_go_min_in_sync_replicas", "2")

		f.Restart(killed[0])
		f.until("sends are accepted again", func() bool { return f.send(addr, "T", 1, "x") == nil })
		f.elect(killed[0])
		// A refused send that had waited for replicas would be in the log.
		if got := f.texts(killed[0].Addr, "T", 0); !slices.Equal(got, sent) {
			t.Errorf("messages after the switch: %v", got)
		}
		if f.tryLock(killed[0].Addr, "two") || !f.tryLock(killed[0].Addr, "one") {
			t.Error("the lock changed its owner")
		}
	})
}

// The restart moves the lock into the part of the log that the master cannot confirm.
func TestLockInTheUnconfirmedLogIsKept(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startBrokers(t, 2, map[string]string{"minInSyncReplicas": "2", "lockInStrictMode": "false"})
		master, _, _ := f.outage(true)
		f.until("a consumer gets the lock", func() bool { return f.tryLock(master.Addr, "one") })
		f.Kill(master)
		f.Restart(master)
		f.until("the master takes offsets again", func() bool {
			_, err := f.Call(master.Addr, code.UpdateConsumerOffset, testcluster.Commit("c", "T", 0, 3), nil)
			return err == nil
		})
		if f.tryLock(master.Addr, "two") || !f.tryLock(master.Addr, "one") {
			t.Error("the lock changed its owner")
		}
	})
}
