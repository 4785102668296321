package broker

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

// kindSample is one unconsumed message of a kind, for the consumer group G, and what the broker says of it.
type kindSample struct {
	// send stores the message. The topic T exists, and G has an offset in it.
	send  func(b popBroker)
	topic string       // The default is T.
	level format.Level // That of the row's projection, if it has one.
	want  kindAnswers
	// outlivesTopic is set if the message is dropped only when another broker group answers.
	outlivesTopic bool
}

type kindAnswers struct {
	lag, inFlight                               int64
	owed                                        adminext.DebtKind
	pins, handedOver, refusesRetirement, leaves bool
}

var kindSamples = map[string]kindSample{
	"waiting messages": {
		level: format.Level4, want: kindAnswers{owed: adminext.DebtDelayed, pins: true},
		send: func(b popBroker) { b.fill(0, "m", message.PropDelay, "17") },
	},
	"static topics": {want: kindAnswers{lag: 1, owed: adminext.DebtInTransit, pins: true}, send: func(b popBroker) {
		mapping := decode[body.TopicQueueMappingDetail](b.t, []byte(`{"topic":"T","bname":"b","totalQueues":1,
			"epoch":1,"hostedQueues":{0:[{"bname":"b","endOffset":-1},{"bname":"c","gen":1,"endOffset":-1}]}}`))
		check.NoError(b.t, b.commit(state.QueueMappingPut(&mapping)))
		b.fill(0, "m", message.PropTimerDelayMs, "1")
	}},
	"light message queues": {
		topic: "%LMQ%q", level: format.Level3, want: kindAnswers{lag: 1, owed: adminext.DebtLag},
		send: func(b popBroker) {
			b.client.send("%LMQ%q", 0, "m")
			check.NoError(b.t, b.commit(state.OffsetPut("G", "%LMQ%q", 0, 0)))
		},
	},
	"lite topics": {
		topic: "P", want: kindAnswers{lag: 1, inFlight: 1, owed: adminext.DebtLag},
		send: func(b popBroker) {
			b.client.liteParent()
			b.client.liteGroup("G")
			c := b.client.liteClient("G", "c")
			c.control("PARTIAL_ADD", "a")
			b.client.sendLite("a:1")
			c.expect(1, "a:1")
		},
	},
	"delay levels": {
		level: format.Level2, want: kindAnswers{owed: adminext.DebtDelayed, pins: true, handedOver: true},
		send: func(b popBroker) { b.fill(0, "m", message.PropDelay, "17") },
	},
	"timers": {
		level: format.Level2, want: kindAnswers{owed: adminext.DebtTimers, pins: true, handedOver: true},
		send: func(b popBroker) { b.fill(0, "m", message.PropTimerDelaySec, "86400") },
	},
	"transactions": {
		level: format.Level2, want: kindAnswers{owed: adminext.DebtTransactions, pins: true},
		send: func(b popBroker) { b.client.begin("m") },
	},
	"deduplication": {level: format.Level2, want: kindAnswers{lag: 1, owed: adminext.DebtLag}, send: func(b popBroker) {
		b.client.createDedupTopic("T")
		b.fill(0, "m m", message.PropUniqueKey, "K")
	}},
	"pop": {
		level: format.Level2, want: kindAnswers{lag: 1, inFlight: 1, owed: adminext.DebtLeases, pins: true},
		send: func(b popBroker) {
			b.fill(0, "m")
			b.pop("m")
		},
	},
	"retirement": {
		level: format.Level3, want: kindAnswers{owed: adminext.DebtInTransit, pins: true}, outlivesTopic: true,
		send: func(b popBroker) {
			b.fill(0, "m", message.PropTimerDelaySec, "86400")
			check.NoError(b.t, b.retirement.Set(adminext.Retirement{Stage: adminext.Draining, Heirs: []string{"c"}}))
			check.Must(b.timers.HandOver(b.journal.Active(), func(d *message.Draft, _ int64) bool {
				d.Topic = rocketmq.OutboxTopic
				return true
			}))
			b.journal.Flush()
		},
	},
	"compaction": {
		topic: "C", level: format.Level3, want: kindAnswers{lag: 1, owed: adminext.DebtUnread, refusesRetirement: true},
		send: func(b popBroker) {
			b.client.ok(code.UpdateAndCreateTopic, compacted("C"), nil)
			b.client.send("C", 0, "m", message.PropKeys, "k")
		},
	},
	"dead letters": {
		topic: "%DLQ%G", want: kindAnswers{lag: 1, leaves: true},
		send: func(b popBroker) {
			b.addLetters(1)
			b.client.markLetters("G", 0, 1, adminext.Resent)
		},
	},
	"unread messages": {want: kindAnswers{lag: 1, owed: adminext.DebtLag, pins: true}, send: func(b popBroker) {
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
		b.fill(0, "m")
	}},
	// It has no messages of its own, and pins none.
	"owed messages": {want: kindAnswers{lag: 1, owed: adminext.DebtLag}, send: func(b popBroker) { b.fill(0, "m") }},
	// It has no messages of its own. TestRetireNamesColdHistory has objects.
	"cold history": {want: kindAnswers{lag: 1, owed: adminext.DebtLag}, send: func(b popBroker) { b.fill(0, "m") }},
}

// ask returns the answers about a sample of the kind in a row.
func (b popBroker) ask(row int, topic string) (a kindAnswers) {
	for _, p := range b.progress("G", topic) {
		_, next, inFlight := p.Unconsumed()
		a.lag += inFlight + p.End - next
		a.inFlight += inFlight
	}
	for _, d := range check.Must(b.retirement.Report()).Debts {
		a.owed += adminext.DebtKind(strings.Repeat(string(d.Kind), int(d.Count)))
	}
	if p, ok := b.derived.kinds[row].projection.(projection.Pinner); ok {
		a.pins = p.Pinned() < math.MaxInt64
	}
	k := b.kinds[row]
	if k.Waiting != nil {
		a.pins = len(k.Waiting()) > 0 && b.derived.waiting.Pinned() < math.MaxInt64
	}
	if k.HandOver != nil {
		check.Must(k.HandOver(b.journal.Active(), func(*message.Draft, int64) bool {
			a.handedOver = true
			return false
		}))
	}
	a.leaves = k.Leaves != nil && len(k.Leaves()) > 0
	a.refusesRetirement = k.AdmitRetirement != nil && k.AdmitRetirement(new(adminext.Retirement)) != nil
	return a
}

func TestEveryKindAnswersEveryQuestion(t *testing.T) {
	for i, row := range newDerivedState(&conf.Broker{}).kinds {
		t.Run(row.name, func(t *testing.T) {
			sample, ok := kindSamples[row.name]
			check.Equal(t, "kindSamples has the kind", ok, true)
			if row.projection != nil {
				check.Equal(t, "level", row.projection.Level(), sample.level)
			}
			inVirtualTime(t, func(t *testing.T) { sample.run(t, i) })
		})
	}
}

func (s kindSample) run(t *testing.T, row int) {
	b := startPopBroker(t, 2, "mappedFileSizeCommitLog", "65536", "maxMessageSize", "50000")
	topic := cmp.Or(s.topic, "T")
	expect := func(when string, want kindAnswers) {
		t.Helper()
		time.Sleep(3 * time.Second)
		check.Equal(t, when, fmt.Sprintf("%+v", b.ask(row, topic)), fmt.Sprintf("%+v", want))
	}
	check.NoError(t, b.commit(state.GroupPut(new(meta.DefaultGroup("G"))), state.OffsetPut("G", "T", 0, 0)))
	s.send(b)
	expect("after the send", s.want)
	b.restart()
	expect("after a restart", s.want)

	mover := b.kinds[row].Mover
	if b.kinds[row].Waiting != nil {
		mover = b.waiting
	}
	check.Equal(t, "a mover lifts the pin", mover != nil, s.want.pins)
	if s.want.pins {
		for range 3 {
			b.client.send(rocketmq.BenchmarkTopic, 0, strings.Repeat("x", 40000))
		}
		check.NoError(t, mover.Vacate(t.Context(), b.journal.Active(), 65536))
		b.journal.Flush()
		expect("after a relocation", s.want)
		check.Equal(t, "the first segment is free", mover.Pinned() >= 65536, true)
	}

	// The group takes its offsets and leases along, but no message.
	check.NoError(t, b.meta.DeleteGroup("G", true, meta.ThisGroup))
	for _, p := range b.progress("G", topic) {
		check.Equal(t, "progress of a deleted group", p.Started || p.Leased > 0, false)
	}
	check.Equal(t, "the pin after that", b.ask(row, topic).pins, s.want.pins && s.want.inFlight == 0)

	check.NoError(t, b.meta.DeleteTopic(topic, meta.ThisGroup))
	if topic == "T" && !s.outlivesTopic { // Nothing reaches the next topic of the name.
		b.client.ok(code.UpdateAndCreateTopic, newTopic(topic, 1), nil)
	}
	b.skip(2 * time.Hour) // A delay level drops its message when that is due.
	if !s.outlivesTopic {
		s.want = kindAnswers{}
	}
	expect("after the deletion of the topic", s.want)
}

func TestKindsThatSettleHaveTheirOwnMarksAndConverters(t *testing.T) {
	var marks []rocketmq.MarkKind
	for _, k := range newDerivedState(&conf.Broker{}).kinds {
		if k.settler != nil {
			check.Equal(t, k.name+" shares its mark", slices.Contains(marks, k.mark), false)
			check.Equal(t, k.name+" has a converter", k.converter != nil, true)
			marks = append(marks, k.mark)
		}
	}
}

// leases returns what the POP service knows of a group in queue 0 of T.
func (b *testBroker) leases(group string) kind.Position { return b.progress(group, "T")[0] }
