package timer_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

const tooLate = "timestamp invalid"

func recallOf(topic, broker, key string, afterMs int64) *brokerapi.RecallRequest {
	h := rocketmq.RecallHandle{Topic: topic, BrokerName: broker, DueMs: startMs + afterMs, UniqueKey: key}
	return &brokerapi.RecallRequest{Topic: "T", Handle: string(h.Append(nil))}
}

// recall returns a channel that has the outcome, unless the recall waits.
func (m *master) recall(key string, afterMs int64) chan error {
	done := make(chan error, 1)
	go func() {
		got, err := m.service.Recall(brokerapi.Call{MayBlock: true}, recallOf("T", "b", key, afterMs))
		if err == nil && got != key {
			err = fmt.Errorf("the recall returned the key %q", got)
		}
		done <- err
	}()
	synctest.Wait()
	return done
}

func TestRecallRefusals(t *testing.T) {
	scenario(t, "in Java's order", func(t *testing.T, m *master) {
		m.send("a", 9)
		req := recallOf("T", "b", "a", 9)
		_, err := m.service.Recall(brokerapi.Call{}, req)
		check.Equal(t, "without leave to block", err, brokerapi.ErrWouldBlock)
		refused := func(want code.Response, text string) {
			t.Helper()
			_, err := m.service.Recall(brokerapi.Call{MayBlock: true}, req)
			brokertest.Refused(t, err, want, text)
			m.expect("", 1)
		}
		m.SendErr = code.New(code.SystemBusy, "few")
		refused(code.SystemBusy, "few")
		req = recallOf("T", "other", "a", 9)
		refused(code.IllegalOperation, "broker service not available")
		req = recallOf("U", "other", "a", 9)
		refused(code.IllegalOperation, "topic not match")
		req.Handle = "!"
		refused(code.IllegalOperation, "handle")
		req.Topic = "U"
		m.Configure(func(c *conf.Broker) { c.AllowRecallWhenBrokerNotWriteable = false })
		refused(code.TopicNotExist, "topic[U] not exist")
		m.Configure(func(c *conf.Broker) { c.BrokerPermission = rocketmq.PermRead })
		refused(code.ServiceNotAvailable, "broker service not available")
		m.Configure(func(c *conf.Broker) {
			c.AllowRecallWhenBrokerNotWriteable, c.StartAcceptSendRequestTimeStamp = true, startMs
		})
		refused(code.TopicNotExist, "topic[U] not exist")
		m.Configure(func(c *conf.Broker) { c.StartAcceptSendRequestTimeStamp++ })
		refused(code.ServiceNotAvailable, "broker service not available")
		m.Term.SetDraining(true)
		refused(code.ServiceNotAvailable, "not the master")
		m.Configure(func(c *conf.Broker) { c.RecallMessageEnable = false })
		refused(code.NoPermission, "forbidden")
	})
	scenario(t, "of an absent message, unless it could be pending", func(t *testing.T, m *master) {
		check.NoError(t, errors.Join(<-m.recall("a", 2), <-m.recall("a", 3_600_001)))
		brokertest.Refused(t, <-m.recall("a", 0), code.IllegalOperation, tooLate)
		brokertest.Refused(t, <-m.recall("a", 3_600_002), code.IllegalOperation, tooLate)
		check.Equal(t, "recalled", m.report().Recalled, 0)
	})
}

func TestRecallMatchesKeyAndTime(t *testing.T) {
	scenario(t, "or the slot of a Java broker's handle", func(t *testing.T, m *master) {
		for _, afterMs := range []int64{1000, 1001, 1002, 2000, 2001} {
			m.send("a", afterMs)
		}
		m.send("b", 1002)
		m.send("a", 1002, "REAL_TOPIC", "U")
		check.NoError(t, <-m.recall("a", 1002))
		m.expect("", 5)
		check.NoError(t, <-m.recall("a", 1001))
		m.Pass(2001 * ms)
		m.expect("a b a", 0)
		check.Equal(t, "recalled and dropped", fmt.Sprint(m.report().Recalled, m.report().Dropped), "2 1")
	})
}

func TestRecallWaitsForTheLog(t *testing.T) {
	scenario(t, "with its cancellation", func(t *testing.T, m *master) {
		m.send("a", 9)
		m.Hold()
		first, second, absent := m.recall("a", 9), m.recall("a", 9), m.recall("b", 9)
		check.Equal(t, "early answers", len(first)+len(second)+len(absent), 0)
		m.Release()
		check.NoError(t, errors.Join(<-first, <-second, <-absent))
		m.expect("", 0)
		check.Equal(t, "recalled", m.report().Recalled, 1)
	})
	scenario(t, "with an unconfirmed duplicate", func(t *testing.T, m *master) {
		m.send("a", 9)
		m.Hold()
		m.send("a", 9)
		done := m.recall("a", 9)
		m.Release()
		check.NoError(t, <-done)
		m.expect("", 0)
		check.Equal(t, "recalled", m.report().Recalled, 1)
	})
	scenario(t, "with an unconfirmed send that is overdue", func(t *testing.T, m *master) {
		m.Configure(func(c *conf.Broker) { c.TimerStopDequeue = true })
		m.Hold()
		m.send("a", 9)
		m.Pass(10 * ms)
		done := m.recall("a", 9)
		m.Release()
		check.NoError(t, <-done)
		m.expect("", 0)
	})
	scenario(t, "with other records after the time has passed", func(t *testing.T, m *master) {
		m.Configure(func(c *conf.Broker) { c.TimerStopDequeue = true })
		m.send("a", 9)
		m.Pass(10 * ms)
		m.Hold()
		m.Put("T", 0, "other")
		done := m.recall("a", 9)
		m.Release()
		check.NoError(t, <-done)
	})
	scenario(t, "with an unconfirmed delivery", func(t *testing.T, m *master) {
		m.send("a", 9)
		m.Hold()
		m.Pass(9 * ms)
		done := m.recall("a", 9)
		m.Release()
		brokertest.Refused(t, <-done, code.IllegalOperation, tooLate)
		m.expect("a", 0)
	})
	scenario(t, "and fails without a confirmation", func(t *testing.T, m *master) {
		m.AckErr = errReplicas
		brokertest.Refused(t, <-m.recall("a", 9000), code.ServiceNotAvailable, "should be repeated: too few replicas")
		m.Hold()
		done := m.recall("a", 9000)
		m.Pass(journal.CommitTimeout)
		brokertest.Refused(t, <-done, code.ServiceNotAvailable, "not confirmed in 2.5s")
		m.AckErr, done = nil, m.recall("a", 9000)
		m.Demote()
		brokertest.Refused(t, <-done, code.ServiceNotAvailable, "should be repeated")
	})
	scenario(t, "and fails for a record that awaits its repair", func(t *testing.T, m *master) {
		m.Journal.ReportDamage(m.Log, func() bool { return true })
		m.Damage(m.send("first", 9), "first")
		brokertest.Refused(t, <-m.recall("first", 9), code.ServiceNotAvailable, "waits for a repair")
		m.expect("", 1)
	})
}
