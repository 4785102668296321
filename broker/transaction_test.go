package broker

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// quickChecks returns a configuration in which transactions are checked at once.
func quickChecks(more map[string]string) map[string]string {
	keys := map[string]string{"transactionTimeOut": "0", "transactionCheckInterval": "10", "transactionCheckMax": "2"}
	maps.Copy(keys, more)
	return keys
}

// begin sends a half message, whose body is its unique key, to queue 1 of T. It returns the commit.
func (p *peer) begin(key string, props ...string) *header.EndTransactionRequest {
	p.b.t.Helper()
	sent := p.send("T", 1, key, append([]string{"TRAN_MSG", "true", "PGROUP", "P", "UNIQ_KEY", key}, props...)...)
	_, offset, err := message.ParseID(sent.MsgID)
	check.NoError(p.b.t, err)
	return &header.EndTransactionRequest{
		ProducerGroup: "P", TranStateTableOffset: sent.QueueOffset, CommitLogOffset: offset,
		CommitOrRollback: message.FlagCommit, MsgID: key, TransactionID: sent.TransactionID,
	}
}

func rollbackOf(commit *header.EndTransactionRequest) *header.EndTransactionRequest {
	h := *commit
	h.CommitOrRollback = message.FlagRollback
	return &h
}

func (p *peer) joinProducers(group string) {
	p.beat(&body.HeartbeatData{ClientID: "c", ProducerDataSet: []body.ProducerData{{GroupName: group}}})
}

// nextCheck returns the message of the next check-back.
func (p *peer) nextCheck() *message.View {
	p.b.t.Helper()
	select {
	case got := <-p.pushed:
		if got.code != code.CheckTransactionState {
			p.b.t.Fatalf("received %s, want a check", got.code)
		}
		return &p.records([]byte(got.body))[0]
	case <-time.After(20 * time.Second):
		p.b.t.Fatal("no check arrived")
		return nil
	}
}

func (p *peer) answerCheck(v *message.View, outcome int32) {
	p.b.t.Helper()
	props := v.Properties().Map()
	p.ok(code.EndTransaction, &header.EndTransactionRequest{
		ProducerGroup: props["PGROUP"], TranStateTableOffset: v.QueueOffset(), CommitLogOffset: v.PhyOffset(),
		CommitOrRollback: outcome, FromTransactionCheck: true, TransactionID: props["UNIQ_KEY"],
	}, nil)
}

func (b *testBroker) wantCommitted(want ...string) {
	b.t.Helper()
	if got := bodies(b.all("T", 1)); !slices.Equal(got, want) {
		b.t.Fatalf("the queue holds %q, want %q", got, want)
	}
}

func (b *testBroker) awaitTransactions(open, discarded int) {
	b.t.Helper()
	b.until("the expected numbers of open and discarded transactions", func() bool {
		o, d := b.derived.transactions.Len()
		return o == open && d == discarded
	})
}

func TestTransactionEndsOnce(t *testing.T) {
	t.Parallel()
	b := promBroker(t, map[string]string{"enabledAppendPropCRC": "true"})
	yes, no, later := b.client.begin("yes", "TAGS", "a"), b.client.begin("no"), b.client.begin("later")
	b.wantCommitted()
	var wg sync.WaitGroup
	for range 8 {
		p := b.connect()
		wg.Go(func() { p.ok(code.EndTransaction, yes, nil) })
	}
	wg.Wait()
	b.client.ok(code.EndTransaction, rollbackOf(no), nil)
	scraped := b.scraped()
	for _, name := range []string{"half_messages", "commit_messages_total", "rollback_messages_total",
		"finish_message_latency_milliseconds_count"} {
		if got := scraped[series("rocketmq_"+name, `topic="T"`)]; got != "1" {
			t.Errorf("%s is %q, want 1", name, got)
		}
	}
	if got := b.gauges.Status()["transactionsOpen"]; got != "1" {
		t.Errorf("transactionsOpen is %q, want 1", got)
	}

	b.restart()
	for _, h := range []*header.EndTransactionRequest{yes, rollbackOf(yes), no, later} {
		b.client.ok(code.EndTransaction, h, nil)
	}
	b.wantCommitted("yes", "later")
	v := b.all("T", 1)[0]
	props := v.Properties().Map()
	if v.Verify(v.PhyOffset()) != nil || v.SysFlag() != message.FlagCommit ||
		v.PreparedOffset() != yes.CommitLogOffset ||
		props["TRAN_MSG"] != "true" || props[rocketmq.PropTransactionID] != "yes" || props["TAGS"] != "a" {
		t.Errorf("committed with flags %d, prepared offset %d, %v", v.SysFlag(), v.PreparedOffset(), props)
	}
}

func TestTransactionRefusesWrongEnds(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"transactionTimeOut": "0"})
	b.client.send("T", 0, "plain", "PGROUP", "P", "UNIQ_KEY", "a")
	good, expired := b.client.begin("a"), b.client.begin("b", "CHECK_IMMUNITY_TIME_IN_SECONDS", "0")
	end, now := b.store.Log.End(), b.clk.NowMs()
	type request = header.EndTransactionRequest
	for _, c := range []struct {
		remark string
		change func(*request)
	}{
		{"Find prepared", func(h *request) { h.CommitLogOffset++ }},
		{"Find prepared", func(h *request) { h.CommitLogOffset = -1 }},
		{"Find prepared", func(h *request) { h.CommitLogOffset = 1 << 60 }},
		{"Find prepared", func(h *request) { h.CommitLogOffset = b.all("T", 0)[0].PhyOffset() }},
		{"Find prepared", func(h *request) { h.TransactionID = "another" }},
		{"Find prepared", func(h *request) { h.Topic = h.ProducerGroup }},
		{"producer group wrong", func(h *request) { h.ProducerGroup = "Q" }},
		{"state table offset wrong", func(h *request) { h.TranStateTableOffset++ }},
	} {
		h := *good
		c.change(&h)
		b.client.refused(code.EndTransaction, &h, nil, code.SystemError, c.remark)
		b.client.refused(code.EndTransaction, rollbackOf(&h), nil, code.SystemError, c.remark)
	}
	b.until("the immunity has passed", func() bool { return b.clk.NowMs() > now+1 })
	b.client.refused(code.EndTransaction, expired, nil, code.IllegalOperation, "immunity")
	b.client.refused(code.ResumeCheckHalfMessage, &header.ResumeCheckHalfMessageRequest{MsgID: "x"}, nil,
		code.SystemError, "msgId")
	if b.store.Log.End() != end {
		t.Error("a refused request has written to the log")
	}
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.refused(code.EndTransaction, good, nil, code.TopicNotExist, "not exist")
	b.awaitTransactions(0, 0)
}

func TestTransactionRefusesHalfMessages(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"transactionMaxOpen": "1"})
	refused := func(want code.Response, remark string, props ...string) {
		t.Helper()
		h := sendToQueueZero("T")
		h.Properties = propText(append(props, "TRAN_MSG", "true")...)
		b.client.refused(code.SendMessage, h, "x", want, remark)
	}
	b.client.send("T", 0, "plain")
	refused(code.MessageIllegal, "PGROUP")
	refused(code.MessageIllegal, "255", "PGROUP", strings.Repeat("p", 256))
	refused(code.MessageIllegal, "delayed", "PGROUP", "P", "DELAY", "1")
	refused(code.MessageIllegal, "delayed", "PGROUP", "P", "TIMER_DELAY_SEC", "1")
	open := b.client.begin("a")
	refused(code.ServiceNotAvailable, "transactionMaxOpen", "PGROUP", "P")
	b.client.ok(code.UpdateBrokerConfig, nil, "rejectTransactionMessage=true")
	b.client.ok(code.EndTransaction, open, nil)
	refused(code.NoPermission, "forbidden", "PGROUP", "P")
	b.client.send("%RETRY%G", 0, "a consumer's retry", "TRAN_MSG", "true")
	b.wantCommitted("a")
}

func TestTransactionIsCheckedDiscardedAndResumed(t *testing.T) {
	t.Parallel()
	b := startBroker(t, quickChecks(nil))
	b.client.begin("immune", "CHECK_IMMUNITY_TIME_IN_SECONDS", "3600")
	b.client.begin("offline", "PGROUP", "Q")
	late := b.client.begin("a")
	p := b.connect()
	p.joinProducers("P")
	resume := &header.ResumeCheckHalfMessageRequest{}
	for pass := range 3 {
		if pass > 0 {
			b.client.ok(code.ResumeCheckHalfMessage, resume, nil)
		}
		for n := 1; n <= 2; n++ {
			v := p.nextCheck()
			if string(v.Body()) != "a" || string(v.Topic()) != "T" || v.QueueID() != 1 ||
				string(v.Properties().Lookup(rocketmq.PropTransactionChecks)) != strconv.Itoa(n) {
				t.Fatalf("check %d is for %s of %s: %v", n, v.Body(), v.Topic(), v.Properties().Map())
			}
			p.answerCheck(v, 0)
		}
		b.awaitTransactions(2, 1)
		resume.MsgID = offsetID(&b.all(rocketmq.CheckMaxTopic, 0)[0]) // The first copy stays usable.
	}
	b.restart()
	b.client.ok(code.EndTransaction, late, nil)
	b.client.refused(code.ResumeCheckHalfMessage, resume, nil, code.SystemError, "no open or discarded")
	b.client.joinProducers("Q")
	b.client.answerCheck(b.client.nextCheck(), message.FlagCommit)
	b.wantCommitted("a", "offline")
}

func TestTransactionWithRetriedHalfMessage(t *testing.T) {
	t.Parallel()
	b := startBroker(t, quickChecks(nil))
	b.client.ok(code.EndTransaction, rollbackOf(b.client.begin("a")), nil)
	first, second := b.client.begin("a"), b.client.begin("a")
	b.client.ok(code.EndTransaction, second, nil)
	first.FromTransactionCheck = true
	b.client.ok(code.EndTransaction, first, nil)
	b.client.begin("a") // An attempt that was delayed beyond the commit.
	b.awaitTransactions(0, 0)
	b.wantCommitted("a")
}

func TestMessageThatItsProducerCommitsAgainIsDeliveredAgain(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.ok(code.EndTransaction, b.client.begin("a"), nil)
	b.client.ok(code.EndTransaction, b.client.begin("a"), nil)
	b.awaitTransactions(0, 0)
	b.wantCommitted("a", "a")
}

func TestTransactionIsCheckedThroughReplica(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, quickChecks(nil))
		done := g.master.client.begin("done")
		g.master.client.ok(code.EndTransaction, done, nil)
		g.master.client.begin("a")
		p := g.replica.connect()
		p.joinProducers("P")
		v := p.nextCheck()
		g.master.until("unknown answers count as checks", func() bool {
			p.answerCheck(v, 0)
			return len(g.master.all(rocketmq.CheckMaxTopic, 0)) == 1
		})
		g.master.stop()
		g.replica.until("the replica is master", func() bool {
			return g.replica.journal.Accepting() != nil && p.call(code.EndTransaction, done, nil).Err() == nil
		})
		p.answerCheck(v, message.FlagCommit)
		g.replica.wantCommitted("done", "a")
	})
}

func TestTransactionOutlivesItsSegment(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"fileReservedTime": "0", "cleanResourceInterval": "3600000"})
	commit := b.client.begin("a")
	for range 5 {
		b.client.send("T", 0, strings.Repeat("x", 1<<20))
	}
	b.client.ok(code.DeleteExpiredCommitLog, nil, nil)
	b.until("the first segment is deleted", func() bool { return b.store.Log.Min() > 0 })
	b.restart()
	b.client.ok(code.EndTransaction, commit, nil)
	b.wantCommitted("a")
}
