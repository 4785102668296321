package txn_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// producer is a session that keeps the checks which it receives.
type producer struct {
	brokerapi.Session
	closed bool
	err    error
	checks []brokerapi.Event
}

func (p *producer) Alive() bool        { return !p.closed }
func (p *producer) RemoteAddr() string { return "127.0.0.1:1" }

func (p *producer) Notify(e brokerapi.Event) error {
	if p.err == nil {
		p.checks = append(p.checks, e)
	}
	return p.err
}

func (p *producer) keys() string {
	var keys []string
	for _, e := range p.checks {
		keys = append(keys, e.Header.(*header.CheckTransactionStateRequest).MsgID)
	}
	return strings.Join(keys, " ")
}

// connect adds a member to the producer group P.
func (f *fixture) connect() *producer {
	p := new(producer)
	check.Must(f.sessions.Heartbeat(brokerapi.Call{Session: p, MayBlock: true}, &body.HeartbeatData{
		ClientID: fmt.Sprint("client", f.sessions.Len()), ProducerDataSet: []body.ProducerData{{GroupName: "P"}},
	}))
	return p
}

// ops returns the tags of the op records.
func (f *fixture) ops() string {
	var tags []string
	for _, v := range f.Messages(opTopic, 0) {
		tags = append(tags, string(v.Properties().Lookup("TAGS")))
	}
	return strings.Join(tags, " ")
}

// doubtedClock is days ahead, and knows that nobody has confirmed that.
type doubtedClock struct{ clock.Clock }

func (c doubtedClock) NowMs() int64        { return c.Clock.NowMs() + 100*time.Hour.Milliseconds() }
func (c doubtedClock) StampMs(int64) int64 { return c.NowMs() }
func (c doubtedClock) ExpiryMs() int64     { return c.Clock.NowMs() }

func TestStartOnAWrongClockDiscardsNoTransaction(t *testing.T) {
	scenario(t, "ahead", func(t *testing.T, f *fixture) {
		p := f.connect()
		f.begin("a")
		// A new service gives the table its ages.
		txn.New(txn.Deps{Meta: f.Meta, Config: f.Config, Clock: doubtedClock{f.Clock}, Log: f.Log, Table: f.table})
		f.pass(3)
		f.expect("", 1, 0)
		check.Equal(t, "checks", p.keys(), "a")
	})
}

func TestUndecidedTransactionIsCheckedAndDiscarded(t *testing.T) {
	scenario(t, "after too many checks", func(t *testing.T, f *fixture) {
		check.NoError(t, f.end(rollback(f.begin("earlier"))))
		p, d := f.connect(), f.begin("a")
		for _, want := range []string{"", "", "a", "a a"} {
			f.pass(1)
			check.Equal(t, "checks", p.keys(), want)
		}
		check.Equal(t, "header", *p.checks[1].Header.(*header.CheckTransactionStateRequest),
			header.CheckTransactionStateRequest{
				Topic: "T", TranStateTableOffset: 1, CommitLogOffset: d.Offset, MsgID: "a", TransactionID: "a",
				OffsetMsgID: string(message.AppendID(nil, brokertest.Host, d.Offset)),
				RpcRequest:  header.RpcRequest{BName: "b"},
			})
		var v message.View
		check.NoError(t, v.Parse(p.checks[1].Body))
		check.Equal(t, "message", fmt.Sprintf("%s %d %s %s", v.Topic(), v.QueueID(), v.Body(),
			v.Properties().Lookup(checkTimes)), "T 3 a 2")
		f.expectLogged("", 0)
		f.pass(3)
		f.expect("", 0, 1)
		f.expectLogged("", 1)
		f.expectLogged("were discarded", 1)
		row := f.service.Stats()["T"]
		check.Equal(t, "open, discarded, checks", fmt.Sprint(row.Open, row.Discarded, row.Checks), "0 1 2")
		check.Equal(t, "discard topic exists", f.Meta.Topic(discardTopic) != nil, true)
		check.Equal(t, "pin", f.service.Pinned(), math.MaxInt64)
		f.reload()
		check.Equal(t, "pinned bytes", f.service.PinnedBytes(), 0)
		check.NoError(t, f.end(d))
		f.expect("a", 0, 0)
		check.Equal(t, "checks", string(f.Messages("T", 3)[0].Properties().Lookup(checkTimes)), "2")
	})
	scenario(t, "after fileReservedTime", func(t *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.FileReservedTime = 2 })
		f.begin("a")
		f.Demote()
		f.Clock.Advance(2*time.Hour - time.Second)
		f.Start()
		f.pass(1)
		f.expect("", 1, 0)
		f.pass(1)
		f.expect("", 0, 1)
	})
	scenario(t, "and forgotten beyond transactionMaxOpen", func(t *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.TransactionCheckMax, c.TransactionMaxOpen = 0, 2 })
		oldest, kept := f.begin("a"), f.begin("b")
		f.begin("c")
		f.pass(3)
		f.expect("", 0, 3)
		f.pass(2)
		check.NoError(t, errors.Join(f.end(oldest), f.end(kept)))
		f.expect("b", 0, 1)
		check.Equal(t, "dropped", f.service.Dropped(), 0)
	})
	scenario(t, "and forgotten with its segment", func(t *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.TransactionCheckMax = 0 })
		f.begin("a")
		f.pass(3)
		f.Expire()
		f.pass(1)
		f.expect("", 0, 0)
	})
}

func TestRoundsOfChecks(t *testing.T) {
	scenario(t, "follow the interval", func(t *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.TransactionCheckInterval = 3000 })
		p := f.connect()
		f.begin("a")
		for _, want := range []int{0, 0, 1, 1, 1, 2} {
			f.pass(1)
			check.Equal(t, "checks", len(p.checks), want)
		}
	})
	scenario(t, "end the transactions of a deleted topic ahead of it", func(t *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.TransactionCheckInterval, c.TransactionTimeOut = 2000, 0 })
		p := f.connect()
		f.begin("deleted", "REAL_TOPIC", "U")
		f.begin("a")
		f.Commit(state.TopicDelete("U"))
		f.reload()
		f.pass(1)
		f.expect("", 1, 0)
		f.expectLogged("topic was deleted", 1)
		check.Equal(t, "dropped", f.service.Dropped(), 1)
		check.Equal(t, "checks", p.keys(), "")
		f.pass(1)
		check.Equal(t, "checks", p.keys(), "a")
	})
	scenario(t, "pause while the term drains or replicas are missing", func(t *testing.T, f *fixture) {
		p := f.connect()
		f.begin("a")
		f.Term.SetDraining(true)
		f.pass(3)
		f.SendErr = errReplicas
		f.Term.SetDraining(false)
		f.pass(1)
		check.Equal(t, "checks", p.keys(), "")
		f.expectLogged("could not be checked", 1)
	})
	scenario(t, "skip a decided transaction, and wait for their own records", func(t *testing.T, f *fixture) {
		p, decided := f.connect(), f.begin("decided")
		f.begin("a")
		f.Hold()
		f.submit(decided)
		f.pass(6)
		check.Equal(t, "checks", p.keys(), "a")
	})
	scenario(t, "go on after a lost message", func(t *testing.T, f *fixture) {
		p := f.connect()
		f.Damage(f.beginWith("lost", "body").Offset, "body")
		f.begin("a")
		f.pass(3)
		check.Equal(t, "checks", p.keys(), "a")
		f.expect("", 1, 0)
		f.expectLogged("cannot be read", 1)
	})
	scenario(t, "turn to each member that can be reached", func(t *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.TransactionCheckMax = 9 })
		p, q, r := f.connect(), f.connect(), f.connect()
		f.begin("a")
		f.begin("b")
		f.pass(4)
		check.Equal(t, "checks", p.keys()+"|"+q.keys()+"|"+r.keys(), "a|b a|b")
		p.closed, r.err = true, errors.New("the buffer is full")
		f.pass(1)
		check.Equal(t, "checks", p.keys()+"|"+q.keys()+"|"+r.keys(), "a|b a a b|b")
		q.closed = true
		f.pass(1)
		check.Equal(t, "counted checks", f.service.List("").Messages[0].Checks, 3)
	})
	scenario(t, "send a bounded number in bursts", func(t *testing.T, f *fixture) {
		const maxChecksPerProducer, burstBytes, burstPause = 2000, 256 << 10, 10 * time.Millisecond
		p := f.connect()
		for i := range maxChecksPerProducer + 1 {
			f.begin(fmt.Sprintf("%04d", i))
		}
		f.pass(3)
		size := len(p.checks[0].Body)
		burst := (burstBytes - 1) / size
		f.Clock.Advance(burstPause - 1)
		synctest.Wait()
		check.Equal(t, "checks before the pause", len(p.checks), burst)
		f.Clock.Advance(1)
		synctest.Wait()
		check.Equal(t, "checks of the round", len(p.checks), maxChecksPerProducer)
		check.Equal(t, "records", f.ops(), "check check check check")
	})
}

func TestCheckIsDelegatedToTheReplicas(t *testing.T) {
	scenario(t, "and counted when a producer answers", func(t *testing.T, f *fixture) {
		d := f.begin("a")
		f.pass(3)
		check.Equal(t, "records without replicas", f.ops(), "")
		f.replicated = true
		f.pass(1)
		answer := *d
		answer.Unknown, answer.FromCheck = true, true
		unasked, foreign := answer, answer
		unasked.FromCheck, foreign.ProducerGroup = false, "Q"
		check.NoError(t, errors.Join(f.end(&unasked), f.end(&foreign)))
		check.Equal(t, "records", f.ops(), "ask")
		check.NoError(t, errors.Join(f.end(&answer), f.end(&answer)))
		check.Equal(t, "records", f.ops(), "ask check")
		f.expect("", 1, 0)
	})
	for _, master := range []bool{true, false} {
		scenario(t, fmt.Sprint("and sent unless master=", master), func(t *testing.T, f *fixture) {
			f.replicated = true
			f.begin("a")
			f.Damage(f.beginWith("lost", "body").Offset, "body")
			ended := f.begin("ended")
			f.pass(3)
			check.NoError(t, f.end(ended))
			f.Term.SetDraining(true)
			want := ""
			if !master {
				f.Demote()
				want = "a"
			}
			p := f.connect()
			go func() { _ = f.service.Run(t.Context()) }()
			f.pass(2)
			check.Equal(t, "checks", p.keys(), want)
			f.expectLogged("", len(want))
		})
	}
}

func TestResumeCheck(t *testing.T) {
	const missing = "no open or discarded transaction"
	scenario(t, "restarts the checks", func(t *testing.T, f *fixture) {
		p, d := f.connect(), f.begin("a", immunity, "1")
		f.pass(5)
		firstCopy := f.Messages(discardTopic, 0)[0].PhyOffset()
		for i, offset := range []int64{d.Offset, firstCopy} {
			f.expect("", 0, 1)
			check.NoError(t, f.service.ResumeCheck(offset))
			f.expect("", 1, 0)
			check.Equal(t, "begin", f.service.List("T").Messages[0].TimeMs, f.Clock.NowMs())
			f.pass(2)
			check.Equal(t, "checks", len(p.checks), 2+2*i)
			f.pass(3)
		}
		check.NoError(t, f.end(d))
		brokertest.Refused(t, f.service.ResumeCheck(firstCopy), code.SystemError, missing)
	})
	scenario(t, "waits for its confirmation", func(t *testing.T, f *fixture) {
		d, done := f.begin("a"), make(chan error, 1)
		f.AckErr = errReplicas
		f.Hold()
		go func() { done <- f.service.ResumeCheck(d.Offset) }()
		synctest.Wait()
		check.Equal(t, "returns early", len(done), 0)
		f.Release()
		check.Equal(t, "error", <-done, errReplicas)
	})
	scenario(t, "refusals", func(t *testing.T, f *fixture) {
		d := f.begin("a")
		lookalike := f.PutDraft(&message.Draft{
			Topic: "T", BornHost: brokertest.Host, StoreHost: brokertest.Host, PreparedOffset: d.Offset + 1,
		})
		brokertest.Refused(t, f.service.ResumeCheck(lookalike), code.SystemError, missing)
		f.Hold()
		f.submit(d)
		brokertest.Refused(t, f.service.ResumeCheck(d.Offset), code.SystemError, missing)
		f.SendErr = errReplicas
		check.Equal(t, "without replicas", f.service.ResumeCheck(d.Offset), errReplicas)
		f.Term.SetDraining(true)
		check.Equal(t, "while draining", f.service.ResumeCheck(d.Offset), brokerapi.ErrNotMaster)
	})
}

func TestOnlyTheLastAttemptOfASendIsChecked(t *testing.T) {
	scenario(t, "so a check and the producer commit the same one", func(t *testing.T, f *fixture) {
		p := f.connect()
		f.begin("a")
		answered := f.begin("a")
		f.pass(3)
		check.Equal(t, "checks", p.keys(), "a")
		asked := p.checks[0].Header.(*header.CheckTransactionStateRequest)
		check.Equal(t, "checked attempt", asked.CommitLogOffset, answered.Offset)
	})
}
