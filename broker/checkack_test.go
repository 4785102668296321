package broker

import (
	"errors"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/produce"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// shrunkSet is a group that falls below its minimum between each append and its confirmation.
type shrunkSet struct{ ha.Mode }

func (shrunkSet) CheckAck() error { return code.New(code.ServiceNotAvailable, "too few copies") }

func TestAcknowledgementIsWithheldWhenCheckAckFails(t *testing.T) {
	t.Parallel()
	b := startAPIBroker(t, nil)
	b.client.createDedupTopic("D")
	b.client.send("D", 0, "x", "UNIQ_KEY", "confirmed")
	mode := shrunkSet{b.ha}
	producer := produce.New(produce.Deps{
		Store:  b.store,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta,
		Stats: b.stats, Durability: mode, Dedup: b.dedup, AdmitTransaction: b.transactions.Admit,
		AdmitWaiting: b.waiting.Admit, InTransit: b.static.InTransit,
	})
	transactor := txn.New(txn.Deps{
		Queues: b.store.Queues, CommitLog: b.store.Log, Pins: b.store.Pins, Level: b.store.Level,
		Config: b.conf.Load, Clock: b.clk, Log: b.log, Journal: b.journal, Meta: b.meta,
		Stats: b.stats, HA: mode, Table: b.derived.transactions,
	})
	outcomes := make(sendOutcomes, 1)
	done := brokerapi.CompletionFunc[struct{}](func(_ *struct{}, err error) { outcomes <- err })
	withheld := func(name string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s was not admitted: %v", name, err)
		}
		producer.Flush()
		err = <-outcomes
		refusal, ok := errors.AsType[*code.Error](err)
		if !ok || refusal.Code != code.ServiceNotAvailable || !strings.Contains(refusal.Remark, "too few copies") {
			t.Errorf("%s was answered with %v", name, err)
		}
	}
	send := func(topic string, props ...string) error {
		req := apiMessage("x")
		req.Topic, req.Properties = topic, message.Props(propText(props...))
		return producer.Send(apiCall, req, outcomes)
	}
	for name, commit := range map[string]bool{"a commit": true, "a rollback": false} {
		h := b.client.begin(name)
		req := &brokerapi.EndTransactionRequest{
			ProducerGroup: "P", Offset: h.CommitLogOffset, QueueOffset: h.TranStateTableOffset, Commit: commit,
		}
		withheld(name, transactor.EndTransaction(apiCall, req, done))
		withheld(name+", repeated,", transactor.EndTransaction(apiCall, req, done))
	}
	withheld("a send", send("T"))
	withheld("a half message", send("T", "TRAN_MSG", "true", "PGROUP", "P"))
	withheld("a first send", send("D", "UNIQ_KEY", "new"))
	withheld("its duplicate", send("D", "UNIQ_KEY", "new"))
	withheld("the duplicate of an acknowledged send", send("D", "UNIQ_KEY", "confirmed"))
	sendBack := &brokerapi.SendBackRequest{Group: "G", Offset: b.all("D", 0)[0].PhyOffset()}
	withheld("a send-back", producer.SendBack(apiCall, sendBack, done))
	b.wantStored("D", 2)
}
