package static

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/produce"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

var sampleTopic = body.TopicConfig{TopicName: "T", ReadQueueNums: 2, WriteQueueNums: 2}

func startService(t *testing.T) (*brokertest.Broker, *Service) {
	b := brokertest.New(t, map[string]string{"brokerName": "a"})
	s := New(Deps{
		Tables: b.Store.State, Queues: b.Store.Queues,
		Config: b.Config, Clock: b.Clock, Store: b.Store, Journal: b.Journal, Meta: b.Meta,
		IsDiverted: produce.IsDiverted,
		Polls:      delivery.NewPulls(b.Clock, nil, nil), Kept: b.Waiting,
	})
	b.Start()
	return b, s
}

func TestNothingFollowsAnUnconfirmedMapping(t *testing.T) {
	b, s := startService(t)
	check.NoError(t, s.Update(sampleTopic, sample(), false))
	admits := func(id int32) bool {
		_, task := s.Send(Origin{}, &header.SendMessageRequest{Topic: "T", QueueID: id}, nil)
		return task == nil
	}
	store := func() {
		d := journal.OwnDraft("T", 0, []byte("m"))
		d.QueueID = 1
		check.NoError(t, d.Prepare())
		check.NoError(t, b.Term.Append([]commitlog.Entry{check.Must(b.Journal.Entry(&d))}, nil))
	}

	// This send is in flight when the queue is given away.
	check.Equal(t, "first send", admits(1), true)
	b.Hold()
	given, v, updated := sample(), s.view("T"), make(chan error)
	next(Item{BrokerName: "b", Gen: 1, QueueID: 1, LogicOffset: -1, EndOffset: -1})(given)
	logEnd := b.Store.Log.Appended()
	go func() { updated <- s.Update(sampleTopic, given, false) }()
	check.Eventually(t, "the fence is raised", func() bool { return v.fence.Load() != nil })
	check.Equal(t, "log before the send ends", b.Store.Log.Appended(), logEnd)
	store()
	logEnd = b.Store.Log.Appended()
	s.EndSend()

	check.Eventually(t, "the mapping is appended", func() bool { return b.Store.Log.Appended() > logEnd })
	check.Equal(t, "later send", admits(1), false)
	check.Equal(t, "send to another queue", admits(0), true)
	s.EndSend()
	store() // A timer becomes due.

	check.Eventually(t, "the update gives up", func() bool {
		b.Clock.Advance(journal.CommitTimeout)
		select {
		case err := <-updated:
			return hasCode(err, code.ServiceNotAvailable)
		default:
			return false
		}
	})
	check.Equal(t, "send after the timeout", admits(1), false)
	check.Equal(t, "a further update waits", hasCode(s.Update(sampleTopic, given, false), code.SystemBusy), true)

	b.Release()
	check.Eventually(t, "the timer is in the outbox", func() bool { return len(s.backlogs("T")) == 1 })
	check.Equal(t, "debt", s.backlogs("T")[firstOutbox+1], 1)
	check.Equal(t, "end of the old queue", b.Store.Queues.Get("T", 1).Max(), 1)
}

func TestFenceWaitsForAnAppendThatHasNotSeenIt(t *testing.T) {
	b, s := startService(t)
	raised := make(chan error, 1)
	check.NoError(t, s.Append(nil, func() error {
		go func() { raised <- s.raise(new(view), b.Term, sample()) }()
		check.Eventually(t, "the fence waits", func() bool {
			if !s.appending.TryRLock() { // A writer is waiting.
				return true
			}
			s.appending.RUnlock()
			check.Equal(t, "fences that were raised during the append", len(raised), 0)
			return false
		})
		return nil
	}))
	<-raised
}

// A message that is not held back must not enter a queue that has ended, where later ones would overtake it.
func TestOnlyHeldMessagesStayOnTheFormerOwner(t *testing.T) {
	b, s := startService(t)
	given := sample()
	next(Item{BrokerName: "b", Gen: 1, QueueID: 1, LogicOffset: -1, EndOffset: -1})(given)
	b.Commit(state.TopicPut(&sampleTopic), state.QueueMappingPut(given))
	for props, want := range map[string]bool{
		"DELAY 1": true, "TIMER_DELAY_MS 5": true, "TRAN_MSG true": true,
		"DELAY -1": false, "DELAY x": false, "TIMER_DELAY_MS 5 TIMER_OUT_MS 1": false,
	} {
		text := string(brokertest.Properties(strings.Fields(props)...))
		_, task := s.Send(Origin{}, &header.SendMessageRequest{Topic: "T", QueueID: 1, Properties: text}, nil)
		if task == nil {
			s.EndSend()
		}
		check.Equal(t, props+" stays", task == nil, want)
	}
}
