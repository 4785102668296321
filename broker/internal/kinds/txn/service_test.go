package txn_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	halfTopic    = "RMQ_SYS_TRANS_HALF_TOPIC"
	opTopic      = "RMQ_SYS_TRANS_OP_HALF_TOPIC"
	discardTopic = "TRANS_CHECK_MAX_TIME_TOPIC"
	immunity     = "CHECK_IMMUNITY_TIME_IN_SECONDS"
	checkTimes   = "TRANSACTION_CHECK_TIMES"
)

type decision = brokerapi.EndTransactionRequest

var errReplicas = errors.New("too few replicas")

// fixture is a master with a topic T of four queues. It makes a round of checks every second, and
// checks a transaction up to twice once it is older than two seconds.
type fixture struct {
	*brokertest.Broker
	t          *testing.T
	service    *txn.Service
	table      *txn.Table
	sessions   *session.Registry
	logs       *observer.ObservedLogs
	replicated bool
}

func (f *fixture) Replicated() bool { return f.replicated }

// scenario runs a subtest in which synctest.Wait can wait for the service's goroutines.
func scenario(t *testing.T, name string, test func(*testing.T, *fixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{t: t, table: txn.NewTable()}
			f.Broker = brokertest.New(t, map[string]string{
				"transactionCheckInterval": "1000", "transactionTimeOut": "2000", "transactionCheckMax": "2",
			}, projection.InMemory("transactions", f.table))
			f.sessions = session.New(session.Deps{
				FirstOffsets: brokertest.NoFirstOffsets,
				Tables:       f.Store.State, CommitLog: f.Store.Log,
				Config: f.Config, Clock: f.Clock, Log: f.Log, Journal: f.Journal, Meta: f.Meta,
			})
			core, logs := observer.New(zap.InfoLevel)
			f.logs, f.service = logs, txn.New(txn.Deps{
				Queues: f.Store.Queues, CommitLog: f.Store.Log, Pins: f.Store.Pins,
				Config: f.Config, Clock: f.Clock, Log: zap.New(core), Journal: f.Journal, Meta: f.Meta,
				Sessions: f.sessions, Stats: f.Stats, HA: f, Table: f.table, Level: f.Store.Level,
				Removals: removal.NewLedger(zap.New(core)),
			})
			f.Journal.Register("transactions", f.service)
			f.Start()
			f.PutTopic("T", 4)
			synctest.Wait()
			test(t, f)
		})
	})
}

// pass lets some seconds pass.
func (f *fixture) pass(seconds int) {
	synctest.Wait()
	for range seconds {
		f.Clock.Advance(time.Second)
		synctest.Wait()
	}
}

// begin stores a half message for queue 3 whose body is its key, and returns its commit.
func (f *fixture) begin(key string, properties ...string) *decision {
	return f.beginWith(key, key, properties...)
}

func (f *fixture) beginWith(key, text string, properties ...string) *decision {
	properties = append([]string{"REAL_TOPIC", "T", "REAL_QID", "3", "PGROUP", "P", "UNIQ_KEY", key}, properties...)
	at := f.Put(halfTopic, 0, text, properties...)
	return &decision{
		ProducerGroup: "P", Topic: "T", Offset: at, QueueOffset: f.Record(at).QueueOffset(), UniqueKey: key,
		Commit: true,
	}
}

func rollback(d *decision) *decision {
	other := *d
	other.Commit = false
	return &other
}

func checked(d *decision) *decision {
	other := *d
	other.FromCheck = true
	return &other
}

// submit returns the outcome of a decision, which may still be open.
func (f *fixture) submit(d *decision) *brokertest.Outcome[struct{}] {
	outcome := new(brokertest.Outcome[struct{}])
	if err := f.service.EndTransaction(brokerapi.Call{MayBlock: true}, d, outcome); err != nil {
		outcome.Done(nil, err)
	}
	f.Journal.Flush()
	synctest.Wait()
	return outcome
}

func (f *fixture) end(d *decision) error {
	_, err := f.submit(d).Wait(f.t)
	return err
}

// expect checks the bodies in queue 3 of T, and the numbers of open and discarded transactions.
func (f *fixture) expect(visible string, open, discarded int) {
	f.t.Helper()
	var bodies []string
	for _, v := range f.Messages("T", 3) {
		bodies = append(bodies, string(v.Body()))
	}
	check.Equal(f.t, "visible messages", strings.Join(bodies, " "), visible)
	check.Equal(f.t, "open and discarded", fmt.Sprintln(f.table.Len()), fmt.Sprintln(open, discarded))
}

func (f *fixture) expectLogged(text string, times int) {
	f.t.Helper()
	check.Equal(f.t, "log lines with "+text, f.logs.FilterMessageSnippet(text).Len(), times)
}

// setRoom reports the capacity of the log, and the offset from which sends are refused.
func (f *fixture) setRoom(capacity, stop int64) {
	f.Store.Pins.Post(pins.Room{Capacity: capacity, Limit: pins.Unlimited, Stop: stop}, nil)
}

// reload begins a term with the table that a checkpoint yields.
func (f *fixture) reload() {
	f.Demote()
	check.NoError(f.t, f.table.Decode(f.table.Encode(nil)))
	f.Start()
	synctest.Wait()
}

func TestCommitPublishesTheMessage(t *testing.T) {
	scenario(t, "with its fields", func(t *testing.T, f *fixture) {
		d := f.begin("a", "TAGS", "tag")
		check.Equal(t, "topic at its offset", fmt.Sprintln(f.service.TopicAt(d.Offset)), "T true\n")
		f.expect("", 1, 0)
		check.NoError(t, f.end(d))
		f.expect("a", 0, 0)
		v := f.Messages("T", 3)[0]
		check.Equal(t, "flag", v.SysFlag()&message.FlagTransactionMask, message.FlagCommit)
		check.Equal(t, "prepared offset", v.PreparedOffset(), d.Offset)
		check.Equal(t, "properties", string(v.Properties()), string(f.Record(d.Offset).Properties()))
		check.Equal(t, "topic at its offset", fmt.Sprintln(f.service.TopicAt(d.Offset)), " false\n")
		check.Equal(t, "pin", f.service.Pinned(), math.MaxInt64)
	})
	scenario(t, "in a queue that a shrunk topic has", func(t *testing.T, f *fixture) {
		for i, c := range []struct{ read, write, want int32 }{{2, 1, 1}, {1, 2, 1}, {3, 3, 0}, {0, 0, 0}} {
			f.PutTopic("T", c.read, func(topic *body.TopicConfig) { topic.WriteQueueNums = c.write })
			check.NoError(t, f.end(f.begin(fmt.Sprint(i))))
			check.Equal(t, fmt.Sprint("messages with ", c), len(f.Messages("T", c.want)), i%2+1)
		}
	})
	scenario(t, "and only a commit counts as a delivery", func(t *testing.T, f *fixture) {
		d := f.begin("a")
		check.NoError(t, errors.Join(f.end(d), f.end(d), f.end(rollback(f.begin("b"))), f.end(rollback(f.begin("c")))))
		var delivered uint64
		f.Stats.EachTopic(func(_ string, _ stats.Kind, sizes stats.Histogram) { delivered += sizes.Count })
		row := f.service.Stats()["T"]
		check.Equal(t, "deliveries, commits, rollbacks", fmt.Sprint(delivered, row.Commits, row.Rollbacks), "1 1 2")
		f.service.ForgetTopic("T")
		check.Equal(t, "topics with figures", len(f.service.Stats()), 0)
	})
}

func TestEveryAnswerWaitsForTheFirstDecision(t *testing.T) {
	for _, commit := range []bool{true, false} {
		scenario(t, fmt.Sprint("commit=", commit), func(t *testing.T, f *fixture) {
			d, visible := f.begin("a"), map[bool]string{true: "a"}[commit]
			first, opposite := *d, *d
			first.Commit, opposite.Commit = commit, !commit
			f.Hold()
			outcomes := []*brokertest.Outcome[struct{}]{f.submit(&first), f.submit(&first), f.submit(&opposite)}
			for i, o := range outcomes {
				check.Equal(t, fmt.Sprint("answer ", i, " before the confirmation"), o.Completed(), false)
			}
			f.Release()
			f.Hold()
			outcomes = append(outcomes, f.submit(&opposite))
			check.Equal(t, "answer without a proof of mastership", outcomes[3].Completed(), false)
			f.Release()
			for _, o := range outcomes {
				check.Must(o.Wait(t))
			}
			f.expect(visible, 0, 0)
			row := f.service.Stats()["T"]
			check.Equal(t, "counted decisions", row.Commits+row.Rollbacks, 1)
		})
	}
}

func TestUnconfirmedDecisionIsNotAcknowledged(t *testing.T) {
	scenario(t, "too few replicas", func(t *testing.T, f *fixture) {
		f.AckErr = errReplicas
		brokertest.Refused(t, f.end(f.begin("a")), code.ServiceNotAvailable, "has ended is unknown")
	})
	scenario(t, "lost in a failover", func(t *testing.T, f *fixture) {
		d := f.begin("a")
		f.Hold()
		outcome := f.submit(rollback(d))
		f.Demote()
		_, err := outcome.Wait(t)
		brokertest.Refused(t, err, code.ServiceNotAvailable, "has ended is unknown")
		check.NoError(t, f.Store.Truncate(f.Store.Confirmed()))
		f.Start()
		check.NoError(t, f.end(d))
		f.expect("a", 0, 0)
	})
	scenario(t, "refused by a full disk", func(t *testing.T, f *fixture) {
		d := f.begin("a")
		f.setRoom(pins.Unlimited, 1)
		brokertest.Refused(t, f.end(d), code.ServiceNotAvailable, "disk is full")
		f.setRoom(pins.Unlimited, pins.Unlimited)
		check.NoError(t, f.end(d))
		f.expect("a", 0, 0)
	})
}

func TestEndRefusals(t *testing.T) {
	const notFound = "Find prepared transaction message failed"
	for name, c := range map[string]struct {
		spoil func(*fixture, *decision)
		code  code.Response
		text  string
	}{
		"replica": {func(f *fixture, _ *decision) { f.Demote() }, code.ServiceNotAvailable, "not the master"},
		"draining": {
			func(f *fixture, _ *decision) { f.Term.SetDraining(true) }, code.ServiceNotAvailable, "master",
		},
		"no record":    {func(_ *fixture, d *decision) { d.Offset++ }, code.SystemError, notFound},
		"other record": {func(f *fixture, d *decision) { d.Offset = f.Put("T", 0, "a") }, code.SystemError, notFound},
		"key":          {func(_ *fixture, d *decision) { d.UniqueKey = "b" }, code.SystemError, notFound},
		"group":        {func(_ *fixture, d *decision) { d.ProducerGroup = "Q" }, code.SystemError, "group wrong"},
		"stated topic": {func(_ *fixture, d *decision) { d.Topic = "P" }, code.SystemError, notFound},
		"queue offset": {func(_ *fixture, d *decision) { d.QueueOffset++ }, code.SystemError, "table offset wrong"},
		"group and key": {
			func(_ *fixture, d *decision) { d.ProducerGroup, d.UniqueKey = "Q", "b" }, code.SystemError, "group wrong",
		},
		"queue offset and key": {
			func(_ *fixture, d *decision) { d.QueueOffset, d.UniqueKey = 9, "b" }, code.SystemError, "offset wrong",
		},
		"gRPC client of another topic": {
			func(_ *fixture, d *decision) { d.Topic, d.ProducerGroup = "U", "U" }, code.SystemError, notFound,
		},
		"replicas": {
			func(f *fixture, _ *decision) { f.SendErr = code.New(code.SystemBusy, "few") }, code.SystemBusy, "few",
		},
	} {
		scenario(t, name, func(t *testing.T, f *fixture) {
			d := f.begin("a")
			c.spoil(f, d)
			brokertest.Refused(t, f.end(d), c.code, c.text)
			brokertest.Refused(t, f.end(rollback(d)), c.code, c.text)
			f.expect("", 1, 0)
		})
	}
	scenario(t, "topic that cannot take the message", func(t *testing.T, f *fixture) {
		recreated := f.begin("a")
		f.Commit(state.TopicDelete("T"))
		f.PutTopic("T", 4)
		f.PutTopic(opTopic, 4)
		for _, d := range []*decision{recreated, f.begin("b", "REAL_TOPIC", "U"), f.begin("c", "REAL_TOPIC", opTopic)} {
			brokertest.Refused(t, f.end(d), code.TopicNotExist, "not exist")
			check.NoError(t, f.end(rollback(d)))
		}
		f.expect("", 0, 0)
	})
	scenario(t, "immunity has passed", func(t *testing.T, f *fixture) {
		a, b, plain := f.begin("a", immunity, "3"), f.begin("b", immunity, "3"), f.begin("c")
		f.pass(3)
		check.NoError(t, f.end(a))
		f.pass(1)
		brokertest.Refused(t, f.end(b), code.IllegalOperation, "immunity")
		b.FromCheck = true
		check.NoError(t, errors.Join(f.end(a), f.end(b), f.end(plain)))
		f.expect("a b c", 0, 0)
	})
	scenario(t, "none for an absent key or topic", func(t *testing.T, f *fixture) {
		a, keyless, grpc := f.begin("a"), f.beginWith("", "b"), f.begin("c", "PGROUP", "T")
		a.UniqueKey, a.Topic, keyless.UniqueKey, grpc.ProducerGroup = "", "", "any", "T"
		check.NoError(t, errors.Join(f.end(a), f.end(keyless), f.end(grpc)))
		f.expect("a b c", 0, 0)
	})
	scenario(t, "none for a key in another case", func(t *testing.T, f *fixture) {
		a := f.begin("a")
		a.UniqueKey = "A"
		check.NoError(t, f.end(a))
		f.expect("a", 0, 0)
	})
	scenario(t, "disk read without leave to block", func(t *testing.T, f *fixture) {
		end := func(d *decision) error {
			return f.service.EndTransaction(brokerapi.Call{}, d, new(brokertest.Outcome[struct{}]))
		}
		open, ended := f.begin("open"), f.begin("ended")
		check.NoError(t, errors.Join(end(ended), f.end(ended), end(ended)))
		f.Cool()
		check.Equal(t, "commit", end(open), brokerapi.ErrColdRead)
		check.Equal(t, "repeated commit", end(ended), brokerapi.ErrColdRead)
		check.NoError(t, errors.Join(f.end(open), f.end(ended)))
		f.expect("ended open", 0, 0)
	})
	for _, text := range []string{"body", "tag"} {
		scenario(t, "damaged "+text, func(t *testing.T, f *fixture) {
			d := f.beginWith("a", "body", "TAGS", "tag")
			f.Damage(d.Offset, text)
			brokertest.Refused(t, f.end(d), code.SystemError, "cannot be read")
			f.expect("", 1, 0)
		})
	}
}

func TestAttemptsOfOneSendAreCommittedOnce(t *testing.T) {
	scenario(t, "both open", func(t *testing.T, f *fixture) {
		first, second := f.begin("a"), f.begin("a")
		f.Hold()
		f.submit(first)
		outcome := f.submit(checked(second))
		check.Equal(t, "answered early", outcome.Completed(), false)
		f.Release()
		check.Must(outcome.Wait(t))
		f.expect("a", 0, 0)
	})
	scenario(t, "delayed attempt", func(t *testing.T, f *fixture) {
		check.NoError(t, f.end(f.begin("a")))
		f.reload()
		late := f.begin("a")
		f.reload()
		f.Hold()
		outcome := f.submit(checked(late))
		check.Equal(t, "answered early", outcome.Completed(), false)
		f.Release()
		check.Must(outcome.Wait(t))
		f.expect("a", 0, 0)
		f.expectLogged("already committed", 1)
	})
	scenario(t, "after the deletion of another topic", func(t *testing.T, f *fixture) {
		check.NoError(t, f.end(f.begin("a")))
		f.Commit(state.TopicDelete("U"))
		check.NoError(t, f.end(checked(f.begin("a"))))
		f.expect("a", 0, 0)
	})
	scenario(t, "but again in a new topic of the name", func(t *testing.T, f *fixture) {
		check.NoError(t, f.end(f.begin("a")))
		f.Commit(state.TopicDelete("T"))
		f.PutTopic("T", 4)
		check.NoError(t, f.end(checked(f.begin("a"))))
		f.expect("a", 0, 0)
	})
	scenario(t, "other tags or keys, or no unique key, make another message", func(t *testing.T, f *fixture) {
		for _, d := range []*decision{
			f.begin("a"), f.begin("a", "TAGS", "x"), f.begin("a", "KEYS", "x"), f.beginWith("", "b"),
			f.beginWith("", "b"),
		} {
			check.NoError(t, f.end(checked(d)))
		}
		f.expect("a a a b b", 0, 0)
	})
	scenario(t, "a received message that is sent on is no delayed attempt", func(t *testing.T, f *fixture) {
		check.NoError(t, f.end(f.begin("a")))
		forwarded := f.begin("a", "MAX_OFFSET", "1")
		f.pass(4)
		check.NoError(t, f.end(checked(forwarded)))
		f.expect("a a", 0, 0)
	})
}

func TestOwnCommitAlwaysDelivers(t *testing.T) {
	for name, meanwhile := range map[string]func(*fixture, *decision){
		"at once":                func(*fixture, *decision) {},
		"after a long time":      func(f *fixture, _ *decision) { f.pass(10) },
		"after a check's commit": func(f *fixture, d *decision) { check.NoError(f.t, f.end(checked(d))) },
	} {
		finish := func(t *testing.T, f *fixture, second *decision) {
			check.NoError(t, f.Store.RaiseLevel(format.Level8))
			meanwhile(f, second)
			f.reload()
			check.NoError(t, f.end(second))
			check.NoError(t, f.end(second))
			f.expect("a a", 0, 0)
			check.Equal(t, "size", f.table.Size(), 0)
		}
		scenario(t, "begun after an equal commit, "+name, func(t *testing.T, f *fixture) {
			check.NoError(t, f.end(f.begin("a")))
			finish(t, f, f.begin("a"))
		})
		scenario(t, "begun before an equal commit, "+name, func(t *testing.T, f *fixture) {
			first, second := f.begin("a"), f.begin("a")
			check.NoError(t, f.end(first))
			finish(t, f, second)
		})
	}
	scenario(t, "while an equal commit is unconfirmed", func(t *testing.T, f *fixture) {
		first, second := f.begin("a"), f.begin("a")
		f.Hold()
		f.submit(first)
		outcome := f.submit(second)
		f.Release()
		check.Must(outcome.Wait(t))
		f.expect("a a", 0, 0)
	})
	scenario(t, "below format level 8 no checkpoint has it", func(t *testing.T, f *fixture) {
		f.begin("a")
		check.NoError(t, f.end(f.begin("a")))
		f.reload()
		check.Equal(t, "size", f.table.Size(), 0)
	})
	scenario(t, "but not after its rollback", func(t *testing.T, f *fixture) {
		first, second := f.begin("a"), f.begin("a")
		check.NoError(t, f.end(first))
		check.NoError(t, f.end(rollback(second)))
		check.NoError(t, f.end(second))
		f.expect("a", 0, 0)
	})
}

func TestAdmit(t *testing.T) {
	scenario(t, "limits", func(t *testing.T, f *fixture) {
		owner, other := limits.OwnerOf("", brokertest.Host.Addr()), limits.Owner{User: "other"}
		size := int64(f.Record(f.begin("a").Offset).Size())
		f.Configure(func(c *conf.Broker) { c.TransactionMaxOpen = 2 })
		f.setRoom(6*size, pins.Unlimited)
		check.NoError(t, f.service.Admit(owner))
		f.SendErr = errReplicas
		check.Equal(t, "without replicas", f.service.Admit(owner), errReplicas)
		f.setRoom(6*size-1, pins.Unlimited)
		brokertest.Refused(t, f.service.Admit(owner), code.ServiceNotAvailable,
			"[QUOTA]open transactions take a sixth")
		f.begin("b")
		brokertest.Refused(t, f.service.Admit(owner), code.ServiceNotAvailable,
			"[QUOTA]2 transactions are open, and transactionMaxOpen is 2")
		f.setRoom(12*size-1, pins.Unlimited)
		f.SendErr = nil
		check.NoError(t, f.service.Admit(other))
		f.Configure(func(c *conf.Broker) { c.RejectTransactionMessage = true })
		brokertest.Refused(t, f.service.Admit(owner), code.NoPermission, "forbidden")
	})
}

func TestCommitLatency(t *testing.T) {
	scenario(t, "counts the age from a checkpoint", func(t *testing.T, f *fixture) {
		f.pass(1)
		a, b := f.begin("a"), f.begin("b")
		f.pass(5)
		check.NoError(t, f.end(a))
		f.reload()
		f.pass(1)
		check.NoError(t, f.end(b))
		check.Equal(t, "histogram", fmt.Sprint(f.service.Stats()["T"].Latency()), fmt.Sprint(stats.Histogram{
			Count: 2, Sum: 11, Buckets: map[float64]uint64{5: 1, 60: 2, 600: 2, 3600: 2, 43200: 2, 86400: 2},
		}))
	})
}

// vacate relocates the transactions below a log offset.
func (f *fixture) vacate(below int64) error {
	return f.service.Vacate(f.t.Context(), f.Term, below)
}

func TestRelocationLiftsThePin(t *testing.T) {
	scenario(t, "of the transactions below the offset", func(t *testing.T, f *fixture) {
		a, b, c := f.begin("a"), f.begin("b"), f.begin("c")
		end := f.Store.Log.Appended()
		check.NoError(t, f.vacate(a.Offset))
		check.Equal(t, "pin", f.service.Pinned(), a.Offset)
		f.setRoom(pins.Unlimited, 1) // Copies may use the room that sends may not.
		check.NoError(t, f.vacate(c.Offset))
		f.setRoom(pins.Unlimited, pins.Unlimited)
		check.Equal(t, "pin", f.service.Pinned(), c.Offset)
		check.NoError(t, f.end(c))
		check.Equal(t, "pin", f.service.Pinned(), end)
		f.reload()
		b.Offset = f.Messages(halfTopic, 0)[4].PhyOffset()
		brokertest.Refused(t, f.end(b), code.SystemError, "table offset wrong")
		b.QueueOffset = 4
		check.NoError(t, errors.Join(f.end(a), f.end(b)))
		f.expect("c a b", 0, 0)
	})
	scenario(t, "once the copies are confirmed", func(t *testing.T, f *fixture) {
		a, decided := f.begin("a"), f.begin("b")
		f.begin("c")
		f.Hold()
		f.submit(decided)
		done := make(chan error, 1)
		go func() { done <- f.vacate(math.MaxInt64) }()
		f.pass(0)
		check.Equal(t, "returns early", len(done), 0)
		check.Equal(t, "pin", f.service.Pinned(), a.Offset)
		f.Release()
		check.Equal(t, "half messages and copies", len(f.Messages(halfTopic, 0)), 5)
		f.pass(1)
		check.NoError(t, <-done)
		f.expect("b", 2, 0)
	})
	scenario(t, "unless it is cancelled or its term has ended", func(t *testing.T, f *fixture) {
		a := f.begin("a")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		check.NoError(t, f.service.Vacate(ctx, f.Term, math.MaxInt64))
		f.Term.End()
		check.Equal(t, "error", f.vacate(math.MaxInt64), brokerapi.ErrNotMaster)
		check.Equal(t, "pin", f.service.Pinned(), a.Offset)
	})
	scenario(t, "of a lost message", func(t *testing.T, f *fixture) {
		f.Damage(f.beginWith("a", "body").Offset, "body")
		check.NoError(t, f.vacate(math.MaxInt64))
		f.expect("", 0, 0)
		f.expectLogged("cannot be read", 1)
	})
}

func TestPinnedBytes(t *testing.T) {
	scenario(t, "allow for the ends of segments", func(t *testing.T, f *fixture) {
		check.Equal(t, "without transactions", f.service.PinnedBytes(), 0)
		var size int64
		var last *decision
		for i, want := range []int64{1, 3, 5, 7} { // Each takes two fifths of a segment.
			last = f.beginWith(fmt.Sprint(i), strings.Repeat("x", brokertest.SegmentSize*2/5))
			size = int64(f.Record(last.Offset).Size())
			check.Equal(t, "bytes", f.service.PinnedBytes(), want*size)
		}
		check.NoError(t, f.end(rollback(last)))
		check.Equal(t, "after a rollback", f.service.PinnedBytes(), 5*size)
		f.reload()
		check.Equal(t, "after a restart", f.service.PinnedBytes(), 5*size)
	})
}
