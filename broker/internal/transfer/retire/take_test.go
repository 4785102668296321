package retire

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const outboxID = rocketmq.MaxStaticQueues

// dueShipment encodes the records from an offset of an outbox on.
func dueShipment(offset int64, records ...*message.View) []byte {
	data := []byte(streamOf("0123456789abcdef", 0))
	for i, v := range records {
		data = (&shipment.Message{Number: offset + int64(i), QueueID: outboxID, Record: *v}).Append(data)
	}
	return data
}

func (g *group) dueTexts() (texts []string) {
	for _, v := range g.Messages("t", outboxID) {
		texts = append(texts, string(v.Body()))
	}
	return texts
}

func TestDueMessagesAreTakenOnceAndInOrder(t *testing.T) {
	for seed := range uint64(10) {
		random, n := rand.New(rand.NewPCG(seed, 1)), newNetwork(t)
		n.b.full = true // They are no timers.
		var sent []string
		var owed []*message.View
		var offset int64
		for step := 0; step < 100 || len(owed) > 0; step++ {
			switch action := random.IntN(6); {
			case action < 2 && step < 100:
				sent = append(sent, fmt.Sprint(step))
				owed = append(owed, n.a.Record(n.a.Put("t", 0, fmt.Sprint(step))))
			case len(owed) == 0: // The topic is created again, or the sender is restored.
				offset = random.Int64N(offset + 1)
			case action == 2:
				n.b.failOver()
			case action == 3: // The answer is lost, and a crash may have kept only the first messages.
				data := dueShipment(offset, owed...)
				if len(n.b.dueTexts()) == len(sent)-len(owed) {
					data = firstMessages(data, func(n int) int { return 1 + random.IntN(n-1) })
				}
				check.Must(n.b.service.Take(data))
			default:
				below := check.Must(n.b.service.Take(dueShipment(offset, owed...)))
				owed, offset = owed[below-offset:], below
			}
		}
		check.Equal(t, fmt.Sprint("messages of seed ", seed), fmt.Sprint(n.b.dueTexts()), fmt.Sprint(sent))
		_, taken := n.b.service.State.Totals()
		check.Equal(t, "messages of retirements", taken, 0)
	}
}

func TestDueMessagesAreRefusedOnlyIfNoneWasTaken(t *testing.T) {
	n := newNetwork(t)
	n.a.PutTopic("other", 1)
	n.b.PutTopic("other", 1)
	_, err := n.b.service.Take(dueShipment(0, n.a.Record(n.a.Put("other", 0, "text"))))
	brokertest.Refused(t, err, code.NoPermission, "no static topic")

	large := n.a.Record(n.a.Put("t", 0, "large", "p", strings.Repeat("x", message.MaxProperties-10)))
	first, second := n.a.Record(n.a.Put("t", 0, "first")), n.a.Record(n.a.Put("t", 0, "second"))
	check.Must(n.b.service.Take(dueShipment(0, large, first)))
	n.b.set(adminext.Closed, "c")
	check.Equal(t, "taken below", check.Must(n.b.service.Take(dueShipment(0, large, first, second))), 2)
	_, err = n.b.service.Take(dueShipment(2, second))
	brokertest.Refused(t, err, code.NoPermission, "being retired")
	_, taken := n.b.service.State.Totals()
	brokertest.Prints(t, "[large first] 0", n.b.dueTexts(), taken)
}

// The network has held the first shipment back, or a master that does not know of its successor repeats it.
func TestAnOvertakenShipmentIsNotStoredAgain(t *testing.T) {
	n := newNetwork(t)
	first, second := n.a.Record(n.a.Put("t", 0, "first")), n.a.Record(n.a.Put("t", 0, "second"))
	for range 2 {
		check.Equal(t, "taken below", check.Must(n.b.service.Take(dueShipment(0, first))), 1)
		check.Equal(t, "taken below", check.Must(n.b.service.Take(dueShipment(1, second))), 2)
		n.b.failOver()
	}
	brokertest.Prints(t, "[first second]", n.b.dueTexts())
}

func TestShipmentThatPrecedesTheLastMessageIsStoredIfItsSenderDisownsThat(t *testing.T) {
	n := newNetwork(t)
	restored, last := n.a.Record(n.a.Put("t", 0, "restored")), n.a.Record(n.a.Put("t", 0, "last"))
	receive := func(v *message.View, disowned string) shipment.Receipt {
		return check.Must(n.b.service.Receive(dueShipment(0, v), disowned))
	}
	stored, doubt := shipment.Receipt{Below: 1}, shipment.Receipt{Below: 1, Last: originOf(last).String()}
	check.Equal(t, "first", receive(last, ""), stored)
	check.Equal(t, "repeated", receive(last, doubt.Last), stored)
	check.Equal(t, "preceding", receive(restored, ""), doubt)
	check.Equal(t, "with another origin", receive(restored, "1:1"), doubt)
	brokertest.Prints(t, "[last]", n.b.dueTexts())
	for range 2 {
		check.Equal(t, "disowning", receive(restored, doubt.Last), stored)
		n.b.failOver()
	}
	brokertest.Prints(t, "[last restored]", n.b.dueTexts())
}

func TestDueMessageWithLongPropertiesIsTakenOnce(t *testing.T) {
	n := newNetwork(t)
	long := n.a.Record(n.a.Put("t", 0, "long", "p", strings.Repeat("x", message.MaxProperties-60)))
	for range 2 {
		check.Must(n.b.service.Take(dueShipment(0, long)))
	}
	brokertest.Prints(t, "[long]", n.b.dueTexts())
}

func TestAnOriginCoversNoMessageOfARestoredLog(t *testing.T) {
	last := origin{Offset: 500, TimeMs: 1_000_000}
	for _, c := range []struct {
		name  string
		other origin
		nowMs int64
		want  bool
	}{
		{"the same", last, 0, true},
		{"earlier", origin{400, last.TimeMs}, last.TimeMs - maxSkewMs, true},
		{"later in the same millisecond", origin{600, last.TimeMs}, last.TimeMs, false},
		{"restored", origin{400, last.TimeMs + 1}, last.TimeMs, false},
		{"restored after a wrong clock", origin{400, 1000}, 1000, false},
	} {
		check.Equal(t, c.name, last.covers(c.other, c.nowMs), c.want)
	}
}

func TestDueMessageWithFullPropertiesIsTakenOnce(t *testing.T) {
	n := newNetwork(t)
	const added = len("MSG_REGION=DefaultRegion TRACE_ON=true CLUSTER=DefaultCluster ")
	full := n.a.Record(n.a.Put("t", 0, "full", "p", strings.Repeat("x", message.MaxProperties-added-3),
		"MSG_REGION", "DefaultRegion", "TRACE_ON", "true", "CLUSTER", "DefaultCluster"))
	for range 2 {
		check.Must(n.b.service.Take(dueShipment(0, full)))
	}
	brokertest.Prints(t, "[full]", n.b.dueTexts())
}
