package retire

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

func appendShipped(data []byte, number int64, v *message.View) []byte {
	return (&shipment.Message{Number: number, Record: *v}).Append(data)
}

// firstMessages returns the start of a shipment, as an heir has it after a crash.
func firstMessages(data []byte, count func(int) int) []byte {
	s := check.Must(shipment.Parse(data))
	part := []byte(s.Stream)
	for _, m := range s.Messages[:count(len(s.Messages)+1)] {
		part = m.Append(part)
	}
	return part
}

func TestEveryMessageArrivesOnceThroughFaults(t *testing.T) {
	for seed := range uint64(25) {
		random, n := rand.New(rand.NewPCG(seed, 0)), newNetwork(t)
		n.fault = func(_ string, data []byte, take func([]byte) error) error {
			switch random.IntN(5) {
			case 0:
				check.NoError(t, take(firstMessages(data, random.IntN)))
			case 1: // The answer is lost.
				check.NoError(t, take(data))
			default:
				return take(data)
			}
			return errLink
		}
		var sent []string
		n.a.set(adminext.Draining, "b", "c")
		for i := range 120 {
			text, queueID := fmt.Sprintf("m%03d", i), random.Int32N(4)
			switch random.IntN(12) {
			case 0, 1:
				n.a.putTimer("t", queueID, text, time.Duration(1+random.IntN(60))*time.Minute)
			case 2, 3:
				n.a.putDelayed("t", queueID, text)
			case 4, 5:
				n.a.putDeadLetter("g", text)
			case 6:
				n.groups[string(rune('a'+random.IntN(3)))].failOver()
				continue
			case 7:
				n.a.set(adminext.Stage(random.IntN(3)), "c", "b")
				continue
			case 8:
				check.NoError(t, n.a.service.Vacate(t.Context(), n.a.Term, n.a.Store.Log.End()))
				continue
			default:
				n.a.sender.shipper = shipment.NewShipper(n.a.Clock)
				_, _ = n.a.sender.round(t.Context()) // The faults are its errors.
				continue
			}
			sent = append(sent, text)
		}
		n.fault = nil
		n.a.set(adminext.Closed, "b", "c")
		check.NoError(t, n.a.rounds())
		check.Equal(t, fmt.Sprint("debts of seed ", seed), n.a.owes(), "")
		got := slices.Sorted(slices.Values(append(n.b.holds(), n.c.holds()...)))
		check.Equal(t, fmt.Sprint("messages of seed ", seed), fmt.Sprint(got), fmt.Sprint(sent))
		timers := len(n.b.Messages(rocketmq.TimerTopic, 0)) + len(n.c.Messages(rocketmq.TimerTopic, 0))
		check.Equal(t, "pending timers", n.b.pending.Pending()["t"]+n.c.pending.Pending()["t"], int64(timers))
	}
}

func TestAMessageKeepsItsTimeThroughAStepOfTheClock(t *testing.T) {
	n := newNetwork(t)
	n.a.putTimer("t", 3, "timer", time.Hour)
	n.a.putDelayed("t", 2, "delayed")
	n.a.putTimer("t", 0, "soon", 4*time.Second)
	_, err := n.a.delays.HandOver(n.a.Term, func(*message.Draft, int64) bool { return false }) // It reads the clocks.
	check.NoError(t, err)
	n.a.Jumping.StepMs.Store(-3 * time.Hour.Milliseconds())
	n.a.set(adminext.Draining, "b")
	check.NoError(t, n.a.rounds())
	check.Equal(t, "debts", n.a.owes(), "timers t 1")
	var got []string
	for _, p := range check.Must(n.b.timers.List("t")).Messages {
		left := time.Duration(p.TimeMs-n.a.Clock.NowMs()-n.a.Jumping.StepMs.Load()) * time.Millisecond
		_, queueID := destination(n.b.Record(p.Position))
		got = append(got, fmt.Sprint(p.ID, " ", queueID, " ", left.Truncate(50*time.Millisecond)))
	}
	brokertest.Prints(t, "[delayed 2 10m0s timer 3 1h0m0s]", got)
}

func TestATimerThatWasHandedOverCannotBeRecalled(t *testing.T) {
	n := newNetwork(t)
	n.a.Configure(func(c *conf.Broker) { c.RecallMessageEnable = true })
	n.a.putTimer("t", 0, "id", time.Hour)
	dueMs := check.Must(n.a.timers.List("t")).Messages[0].TimeMs
	n.a.set(adminext.Draining, "b")
	check.NoError(t, n.a.rounds())
	handle := rocketmq.RecallHandle{Topic: "t", BrokerName: "a", DueMs: dueMs, UniqueKey: "id"}.Append(nil)
	_, err := n.a.timers.Recall(brokerapi.Call{MayBlock: true},
		&brokerapi.RecallRequest{Topic: "t", Handle: string(handle)})
	brokertest.Refused(t, err, code.IllegalOperation, "timestamp invalid")
}

func TestAnOutboxOutlivesRetention(t *testing.T) {
	n := newNetwork(t)
	n.fault = cutLoaded
	n.a.putTimer("t", 0, "timer", time.Hour)
	n.a.putDeadLetter("g", "dead")
	n.a.set(adminext.Closed, "b")
	failsWith(t, n.a.rounds(), "b: the link is down")
	failsWith(t, n.a.service.State.ExportJava(nil, ""), "on their way")
	first := n.a.service.Pinned()
	n.a.Expire()
	n.a.beginTerm()
	check.Equal(t, "the log keeps the outbox", n.a.Store.Log.Min() <= first, true)
	check.NoError(t, n.a.service.Vacate(t.Context(), n.a.Term, n.a.Store.Log.End()))
	moved := n.a.service.Pinned()
	n.a.Expire()
	n.a.beginTerm()
	check.Equal(t, "the old segment is gone", first < n.a.Store.Log.Min() && n.a.Store.Log.Min() <= moved, true)
	check.Equal(t, "debts", n.a.owes(), "in transit b 2")
	n.fault = nil
	check.NoError(t, n.a.rounds())
	brokertest.Prints(t, "[dead timer] <nil>", n.b.holds(), n.a.service.State.ExportJava(nil, ""))
}

func TestMessagesGoOnlyToAnHeirThatCanTakeThem(t *testing.T) {
	for reason, spoil := range map[string]func(*group){
		"third of the disk": func(b *group) { b.full = true },
		"the link is down":  func(b *group) { b.SendErr = errLink },
		"is being retired":  func(b *group) { b.set(adminext.Closed, "c") },
		"not master":        func(b *group) { b.Demote() },
		"has the topic":     func(b *group) { b.Commit(state.TopicDelete("t")) },
	} {
		n := newNetwork(t)
		spoil(n.b)
		n.a.putTimer("t", 0, "timer", time.Hour)
		n.a.putDelayed("t", 0, "delayed")
		n.a.set(adminext.Draining, "b")
		if err := n.a.rounds(); reason != "not master" {
			failsWith(t, err, reason)
		}
		check.Equal(t, "debts", n.a.owes(), "delayed 1; timers t 1")
		n.a.set(adminext.Draining, "c")
		_ = n.a.rounds() // b still fails.
		brokertest.Prints(t, "[] [delayed timer] ", n.b.holds(), n.c.holds(), n.a.owes())
	}
}

func TestAnUnacknowledgedShipmentStaysInTheOutbox(t *testing.T) {
	n := newNetwork(t)
	n.fault = func(_ string, data []byte, take func([]byte) error) error {
		if n.b.AckErr = nil; len(data) > shipment.StreamSize {
			n.b.AckErr = errLink
		}
		return take(data)
	}
	n.a.putDeadLetter("g", "dead")
	n.a.set(adminext.Draining, "b")
	failsWith(t, n.a.rounds(), "the link is down")
	check.Equal(t, "debts", n.a.owes(), "in transit b 1")
}

func TestAMessageWithoutRoomForTheHandoversPropertiesStays(t *testing.T) {
	n := newNetwork(t)
	n.a.PutTopic("%DLQ%g", 1)
	n.a.Put("%DLQ%g", 0, "large", "p", strings.Repeat("x", message.MaxProperties-100))
	n.a.set(adminext.Draining, "b")
	failsWith(t, n.a.rounds(), "too long")
	check.Equal(t, "debts", n.a.owes(), "dead letters %DLQ%g 1")
}

func TestMessagesOfADeletedTopicOrWithDamageDoNotBlockTheOthers(t *testing.T) {
	n := newNetwork(t)
	n.a.Damage(n.a.putDeadLetter("g", "damaged"), "damaged")
	n.a.putDeadLetter("g", "dead")
	n.a.putTimer("t", 0, "timer", time.Hour)
	n.fault = cutLoaded
	n.a.set(adminext.Draining, "b")
	failsWith(t, n.a.rounds(), "the link is down")
	n.a.Commit(state.TopicDelete("t"))
	n.b.Commit(state.TopicDelete("t"))
	n.fault = nil
	check.NoError(t, n.a.rounds())
	brokertest.Prints(t, "[dead]  1", n.b.holds(), n.a.owes(), n.a.Journal.LostRecords())
}

func TestAGroupWhoseLogWasRolledBackDoesNotReuseNumbers(t *testing.T) {
	n := newNetwork(t)
	n.a.set(adminext.Draining, "b")
	backup := n.a.service.State.Encode(nil)
	n.a.putTimer("t", 0, "first", time.Hour)
	check.NoError(t, n.a.rounds())
	check.NoError(t, n.a.service.State.Decode(backup))
	n.a.putTimer("t", 0, "second", time.Hour)
	failsWith(t, n.a.rounds(), "begin again")
	n.a.set(adminext.Serving)
	n.a.set(adminext.Draining, "b")
	check.NoError(t, n.a.rounds())
	brokertest.Prints(t, "[first second]", n.b.holds())
}

func TestDeadLettersThatAreConsumedAreWaitedFor(t *testing.T) {
	n := newNetwork(t)
	n.a.putDeadLetter("g", "read")
	n.a.putDeadLetter("g", "unread")
	n.a.Commit(state.OffsetPut("auditors", "%DLQ%g", 0, 1))
	n.a.set(adminext.Draining, "b")
	check.NoError(t, n.a.rounds())
	brokertest.Prints(t, "[] lag %DLQ%g auditors 1", n.b.holds(), n.a.owes())
	check.NoError(t, n.a.service.Set(adminext.Retirement{Stage: adminext.Draining,
		IgnoredGroups: []string{"auditors"}}))
	check.NoError(t, n.a.rounds())
	brokertest.Prints(t, "[read unread] ", n.b.holds(), n.a.owes())
}

func TestAnHeirRefusesWhatNoOutboxHolds(t *testing.T) {
	n := newNetwork(t)
	stream := streamOf("0123456789abcdef", 0)
	record := func(topic string, props ...string) *message.View {
		props = append(props, message.PropRealTopic, topic)
		return n.a.Record(n.a.Put("t", 0, "text", props...))
	}
	timer := func(topic string) *message.View { return record(topic, rocketmq.PropHandoverDueMs, "5") }
	one := func(v *message.View) string { return string(appendShipped([]byte(stream), 7, v)) }
	good := one(timer("t"))
	for _, c := range [][2]string{
		{"", "sender's id"}, {strings.Repeat("\x02", shipment.StreamSize), "sender's id"},
		{good + good[shipment.StreamSize:], "out of sequence"}, {good + "x", "out of sequence"},
		{string(appendShipped([]byte(stream), 1<<60, timer("t"))), "out of sequence"},
		{good[:len(good)-1], "message 0"}, {strings.Replace(good, "text", "test", 1), "message 0"},
		{one(record("t")), "no delivery time"}, {one(record("t", rocketmq.PropHandoverDueMs, "0")), "no delivery time"},
		{one(timer("missing")), "not exist"}, {one(timer(rocketmq.ScheduleTopic)), "forbidden"},
		{one(record("%DLQ%../x")), "illegal"},
	} {
		_, err := n.b.service.Take([]byte(c[0]))
		failsWith(t, err, c[1])
	}
	brokertest.Prints(t, "[] 8 8 [text]", n.b.holds(), check.Must(n.b.service.Take([]byte(good))),
		check.Must(n.b.service.Take([]byte(good))), n.b.holds())
}

func FuzzShipment(f *testing.F) {
	d := message.Draft{Topic: "t", Body: []byte("text"), BornHost: brokertest.Host, StoreHost: brokertest.Host}
	var v message.View
	check.NoError(f, d.Prepare())
	check.NoError(f, v.Parse(d.Encode(nil, 0, 0, 0)))
	f.Add(appendShipped([]byte(streamOf("0123456789abcdef", 1)), 3, &v))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := shipment.Parse(data); err == nil {
			check.Equal(t, "encoded again", string(firstMessages(data, func(n int) int { return n - 1 })), string(data))
		}
	})
}

// An interrupted castor group add leaves topics without permissions.
func TestMessagesDoNotGoWhereNobodyCanReadThem(t *testing.T) {
	n := newNetwork(t)
	n.b.unreadable = true
	for id := range int32(2) {
		n.a.putTimer("t", id, fmt.Sprint(id), time.Hour)
	}
	n.a.set(adminext.Draining, "b", "c")
	check.NoError(t, n.a.rounds())
	brokertest.Prints(t, "[] [0 1]", n.b.holds(), n.c.holds())
}

func TestOutboxesAssertTheirInvariants(t *testing.T) {
	n := newNetwork(t)
	n.fault = cutLoaded
	n.a.putDeadLetter("g", "dead")
	n.a.set(adminext.Draining, "b")
	failsWith(t, n.a.rounds(), "the link is down")
	p, outboxes := n.a.service.State.view()
	check.Violates(t, "is filled while", func() { _, _ = n.a.sender.fill(t.Context(), p.ID, []int{0}) })
	check.Violates(t, "drops the outboxes", func() { checkNextPlan(p, outboxes, plan{p.Retirement, "other"}) })
	next := p
	next.Heirs = []string{"c", "b"}
	check.Violates(t, "renumber", func() { checkNextPlan(p, outboxes, next) })
}
