package pop_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// describeRetry returns the topic, the count of retries and the properties that POP adds.
func describeRetry(v *message.View) string {
	p := v.Properties()
	return fmt.Sprintf("%s %d %s %s", v.Topic(), v.ReconsumeTimes(), p.Lookup("ORIGIN_GROUP"), p.Lookup("1ST_POP_TIME"))
}

func TestExpiredMessage(t *testing.T) {
	scenario(t, "returns through the retry topic, and counts unless it was suspended", func(t *testing.T, f *fixture) {
		f.Put("T", 0, "a", "1ST_POP_TIME", "5", "K", "v")
		r := f.pop()
		for i, retries := range []int{1, 2, 2} {
			if i == 2 {
				f.change(r.ack(0), 1000, true)
			}
			f.Pass(time.Second - tick)
			f.pop().is(nothing)
			f.Pass(tick)
			r = f.pop().is("a")
			check.Equal(t, "retry", describeRetry(r.view(0)), fmt.Sprintf("%s %d G %d", retryV1, retries, startMs))
			check.Equal(t, "properties", strings.Count(string(r.view(0).Properties()), "\x01"), 4)
			check.Equal(t, "source", r.Messages[0].Handle.Source, receipt.RetryV1)
		}
		check.Equal(t, "subscribed topic", pop.SubscribedTopic(r.view(0)), "T")
		check.Equal(t, "retries, unacknowledged, rounds, log lines",
			fmt.Sprint(f.counts().Retries, f.progress().Unacked("G", "T"), f.service.ReviveTimes().Count, f.logs.Len()),
			"1 1 3 0")
	})
	scenario(t, "goes where the configuration says", func(t *testing.T, f *fixture) {
		f.sendTo("T", 1, "a")
		f.pop(inQueue(1))
		for _, c := range []struct {
			v2, readV1, separate bool
			source               receipt.Source
			queueID              int32
		}{
			{false, false, true, receipt.RetryV1, 1}, {true, true, true, receipt.RetryV1, 1},
			{true, false, false, receipt.RetryV2, 0}, {false, true, false, receipt.RetryV2, 0},
		} {
			f.Configure(func(b *conf.Broker) {
				b.EnableRetryTopicV2, b.RetrieveMessageFromPopRetryTopicV1 = c.v2, c.readV1
				b.UseSeparateRetryQueue = c.separate
			})
			f.Pass(time.Second)
			r := f.pop().is("a")
			check.Equal(t, fmt.Sprint("place with ", c),
				fmt.Sprint(r.Messages[0].Handle.Source, r.Messages[0].Handle.QueueID),
				fmt.Sprint(c.source, c.queueID))
		}
		check.Equal(t, "queues", fmt.Sprint(f.Meta.Topic(retryV1).ReadQueueNums, f.Meta.Topic(retryV2).ReadQueueNums),
			"2 1")
	})
	scenario(t, "gets a retry queue although its topic has shrunk", func(t *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.EnableRetryTopicV2, c.UseSeparateRetryQueue = true, true })
		f.sendTo("T", 1, "a")
		f.pop(inQueue(1))
		f.PutTopic("T", 1)
		f.Pass(time.Second)
		f.Pass(tick)
		check.Equal(t, "topic", string(f.pop().is("a").view(0).Topic()), retryV2)
	})
	scenario(t, "has a consumer offset before it is popped", func(t *testing.T, f *fixture) {
		f.send("a")
		f.pop()
		f.Pass(time.Second)
		f.Pass(tick)
		check.Equal(t, "offset", f.committed(retryV1), 0)
	})
	scenario(t, "is hidden from a group with the same retry topic", func(_ *testing.T, f *fixture) {
		f.PutTopic("b_c", 1)
		f.PutTopic("c", 1)
		f.sendTo("c", 0, "x")
		f.pop(as("a_b", "c")).is("x")
		f.Pass(time.Second)
		f.pop(as("a", "b_c")).is(nothing)
		f.pop(as("a_b", "c")).is("x")
		f.pop(as("a", "%RETRY%a_b_c")).is(nothing)
	})
	scenario(t, "is told by its properties in the retry topic of another group", func(_ *testing.T, f *fixture) {
		f.PutGroup("G_T")
		f.PutTopic(retryV1, 1)
		f.Put(retryV1, 0, "pushed")
		f.Put(retryV1, 0, "foreign", "1ST_POP_TIME", "5", "ORIGIN_GROUP", "H")
		f.Put(retryV1, 0, "own", "1ST_POP_TIME", "5", "ORIGIN_GROUP", "G")
		f.Put(retryV1, 0, "unnamed", "1ST_POP_TIME", "5")
		f.pop().is("own unnamed")
	})
	scenario(t, "is copied once without room for further properties", func(t *testing.T, f *fixture) {
		f.Put("T", 0, "a", "K", strings.Repeat("x", message.MaxProperties-3))
		f.pop()
		f.Pass(time.Second)
		f.Pass(time.Second)
		check.Equal(t, "retry", describeRetry(f.pop().is("a").view(0)), retryV1+" 1  ")
		f.expectInFlight("0 1 1")
	})
	scenario(t, "is not delivered again if an ack precedes its copy", func(t *testing.T, f *fixture) {
		f.PutTopic(retryV1, 1)
		f.send("a b")
		r := f.pop()
		f.Hold()
		f.submitAcks(r.ack(0))
		f.Pass(time.Second)
		f.submitAcks(r.ack(1))
		f.Release()
		f.Pass(0)
		check.Equal(t, "copies", len(f.Messages(retryV1, 0)), 0)
	})
	for name, pause := range map[string]func(*fixture, bool){
		"a planned switch": func(f *fixture, on bool) { f.Term.SetDraining(on) },
		"a full disk":      (*fixture).fillDisk,
	} {
		scenario(t, "waits for the end of "+name, func(t *testing.T, f *fixture) {
			f.send("a b c")
			f.pop(upTo(2))
			f.pop(invisible(9000))
			f.Hold()
			f.Pass(time.Second) // The reviver waits for a confirmation.
			pause(f, true)
			f.Release()
			f.Pass(0)
			end := f.Store.Log.Appended()
			f.Pass(2 * tick)
			check.Equal(t, "gauges", f.service.Gauges(), pop.Gauges{InFlight: 3, Overdue: 2, OverdueMs: 50})
			check.Equal(t, "end of the log", f.Store.Log.Appended(), end)
			pause(f, false)
			f.Pass(tick)
			f.pop().is("a b")
			check.Equal(t, "failures", f.counts().Failures, 0)
		})
	}
	scenario(t, "is one of at most 4 MiB in a round", func(t *testing.T, f *fixture) {
		for range 18 {
			f.Put("T", 0, strings.Repeat("x", 250_000))
			f.pop()
		}
		f.Pass(time.Second)
		check.Equal(t, "retries and rounds", fmt.Sprint(f.counts().Retries, f.service.ReviveTimes().Count), "18 2")
	})
	scenario(t, "waits five seconds at a time for a repair", func(t *testing.T, f *fixture) {
		f.Journal.ReportDamage(f.Log, func() bool { return true })
		f.send("first second")
		phy := f.pop().view(0).PhyOffset()
		f.Damage(phy, "first")
		f.Pass(time.Second)
		f.pop(invisible(9000)).is("second")
		f.Damage(phy, "girst")
		f.Pass(5*time.Second - tick)
		f.pop().is(nothing)
		f.Pass(tick)
		f.pop().is("first")
		check.Equal(t, "counts", f.counts(), pop.Counts{Checkpoints: 2, Retries: 2, Failures: 1, FirstFailures: 2})
		check.Equal(t, "log lines", f.logs.Len(), 1)
	})
	scenario(t, "is dropped after retention", func(t *testing.T, f *fixture) {
		f.send("a b c d e")
		f.pop()
		f.Expire()
		f.Pass(tick)
		f.pop().is(nothing)
		check.Equal(t, "dropped and log lines", fmt.Sprint(f.counts().Dropped, f.logs.Len()), "5 3")
		f.expectInFlight("0 5 5")
	})
}

func TestLeaseTimeIsLoggedWhileLeasesRun(t *testing.T) {
	scenario(t, "so that the next master continues it", func(t *testing.T, f *fixture) {
		f.send("a")
		f.pop(ordered(""), invisible(3000))
		f.Pass(tick)
		f.Pass(time.Second - 2*tick)
		grows := func(d time.Duration) bool {
			end := f.Store.Log.Appended()
			f.Pass(d)
			return f.Store.Log.Appended() > end
		}
		check.Equal(t, "logged after each second", fmt.Sprint(grows(tick), grows(time.Second-tick), grows(tick)),
			"true false true")
		f.Demote()
		f.Pass(9 * time.Second)
		f.Start()
		f.Pass(time.Second - tick)
		f.notify(ordered("")).is(nothing)
		f.Pass(tick)
		f.notify(ordered("")).is("a")
		f.Pass(time.Second)
		check.Equal(t, "logged after the last lease", grows(time.Second), false)
	})
}

func TestStateOfDeletedMessagesIsSwept(t *testing.T) {
	scenario(t, "ordered leases", func(t *testing.T, f *fixture) {
		f.send("a b")
		f.pop(ordered(""), upTo(1))
		f.pop(as("H", "T"), ordered(""))
		f.restart()
		f.expectInFlight("1 0 1")
		f.Expire()
		f.Pass(0)
		f.expectInFlight("0 1 1")
		check.Equal(t, "dropped and in flight", fmt.Sprint(f.counts().Dropped, f.service.Gauges().InFlight), "1 0")
	})
	scenario(t, "but not those of the first remaining message", func(t *testing.T, f *fixture) {
		f.send("a")
		f.Expire()
		f.send("b")
		f.pop(ordered(""), invisible(0))
		f.Pass(5 * time.Minute)
		f.expectInFlight("1 1 2")
	})
	for _, popped := range []bool{false, true} {
		scenario(t, fmt.Sprint("links to retries, popped=", popped), func(t *testing.T, f *fixture) {
			f.PutTopic(retryV1, 1)
			f.send("a b")
			r := f.pop(upTo(2))
			if !popped {
				f.Commit(state.TopicDelete(retryV1))
			}
			f.Pass(time.Second)
			f.ack(r.ack(1))
			f.Expire()
			f.Pass(0)
			check.Equal(t, "in flight, oldest, next", fmt.Sprintln(f.leases(retryV1)), "0 2 2\n")
		})
	}
}

func TestSettlementOfARetryThatGoesElsewhere(t *testing.T) {
	scenario(t, "ends the lease", func(t *testing.T, f *fixture) {
		f.send("a")
		f.pop(invisible(9000))
		settlement := func(origin string) (change state.Change, isCopy bool) {
			d := f.state.Settlement(f.Record(f.PutDraft(&message.Draft{
				Topic: retryV1, BornHost: brokertest.Host, StoreHost: brokertest.Host, PreparedOffset: -1,
				Properties: brokertest.Properties("ORIGIN_GROUP", "G", "CASTOR_POP_ORIGIN", origin),
			})))
			if d != nil {
				check.NoError(t, state.Each(d.Body, func(c state.Change) error { change = c; return nil }))
			}
			return change, d != nil
		}
		origin := fmt.Sprint("0 0 0 ", startMs, " 1")
		for _, text := range []string{"0 0 0 1", "0 0 0 x 1"} {
			_, isCopy := settlement(text)
			check.Equal(t, text+" is a copy", isCopy, false)
		}
		change, _ := settlement(origin)
		f.expectInFlight("1 0 1")
		f.Commit(change)
		f.expectInFlight("0 1 1")
	})
}

func TestReviverPausesOnAFullDiskAfterAFailure(t *testing.T) {
	scenario(t, "", func(t *testing.T, f *fixture) {
		f.send("a")
		f.pop()
		f.Hold()
		f.Pass(time.Second)
		f.fillDisk(true)
		f.Pass(2 * time.Second)
		end := f.Store.Log.Appended()
		for range 10 {
			f.Store.GiveUp(-time.Hour)
			f.Pass(tick)
		}
		check.Equal(t, "bytes appended", f.Store.Log.Appended()-end, 0)
		f.fillDisk(false)
		f.Release()
		f.Pass(tick)
		f.pop().is("a")
	})
}
