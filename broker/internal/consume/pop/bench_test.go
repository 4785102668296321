package pop_test

import (
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

// BenchmarkPop measures the storing, the pop and the ack of one message, without a network.
func BenchmarkPop(b *testing.B) {
	b.Run("ready", func(b *testing.B) { benchmarkPop(b, true) })
	b.Run("waiting", func(b *testing.B) { benchmarkPop(b, false) })
}

// BenchmarkIdleMember measures a pop of a broadcasting group that finds nothing in 1,024 queues.
func BenchmarkIdleMember(b *testing.B) {
	f, s := startForBenchmark(b)
	f.PutTopic("T", 1024)
	f.PutGroup("G", func(g *body.SubscriptionGroupConfig) {
		g.Attributes = map[string]string{schema.MessageModel: "broadcasting"}
	})
	req := requestOf(nil)
	req.Member = "a"
	req.JoinedMs = startMs
	for b.Loop() {
		var outcome brokertest.Outcome[brokerapi.PopResult]
		check.Must(s.Pop(brokerapi.Call{MayBlock: true}, req, &outcome))
		s.Flush()
		check.Must(outcome.Wait(b))
	}
}

func startForBenchmark(b *testing.B) (*brokertest.Broker, *pop.Service) {
	leases := pop.NewState()
	f := brokertest.New(b, nil, leases.Projection())
	sessions := session.New(session.Deps{
		FirstOffsets: brokertest.NoFirstOffsets,
		Tables:       f.Store.State, CommitLog: f.Store.Log,
		Config: f.Config, Clock: f.Clock, Log: f.Log, Journal: f.Journal, Meta: f.Meta,
	})
	s := pop.New(pop.Deps{
		Env: f.Env, State: leases, Sessions: sessions, Offsets: f.Offsets,
		Kept: f.Waiting,
	})
	f.Journal.Register("pop", s)
	f.Start()
	return f, s
}

func benchmarkPop(b *testing.B, ready bool) {
	f, s := startForBenchmark(b)
	f.PutTopic("T", 1)
	f.PutGroup("G")
	// Each pop may wait, because Put returns before the dispatch if the ticker is flushing.
	call, req := brokerapi.Call{MayBlock: true}, requestOf([]option{patiently})
	acks, acked := make(chan brokerapi.Ack, 1), make(chan error, 1)
	onPop := brokerapi.CompletionFunc[brokerapi.PopResult](func(r *brokerapi.PopResult, _ error) {
		acks <- ackAt("T", r.Messages[0].Handle.Offset, r.PopTimeMs)
	})
	onAck := brokerapi.CompletionFunc[brokerapi.AckResult](func(_ *brokerapi.AckResult, err error) { acked <- err })
	b.ReportAllocs()
	for b.Loop() {
		if ready {
			f.Put("T", 0, "a")
		}
		check.Must(s.Pop(call, req, onPop))
		s.Flush()
		if !ready {
			f.Put("T", 0, "a")
		}
		check.NoError(b, s.Ack(call, []brokerapi.Ack{<-acks}, onAck))
		s.Flush()
		check.NoError(b, <-acked)
	}
}
