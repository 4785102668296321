package mirror

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The count must be exact although restarts return to old checkpoints.
func TestEveryMessageIsCopiedOrCountedOnce(t *testing.T) {
	forSeeds(t, 200, func(w *world) {
		from, to, skip := w.queue("A", 0), w.queue("B", 0), []int64{3, 4, 40, 41 + w.Int64N(50)}
		var saved checkpoint
		start := func() *copier {
			c := from.copierTo(to, saved)
			c.rules.skip = skip
			return c
		}
		c := start()
		w.faulty = true
		for range 100 {
			switch w.IntN(10) {
			case 0, 1:
				from.produce(w.IntN(20))
			case 2:
				from.start = min(from.start+w.Int64N(25), int64(len(from.records)))
			case 3:
				saved = c.checkpoint
			case 4:
				c = start()
			case 5:
				if w.IntN(4) == 0 {
					to.truncate()
				}
			default:
				_, _ = c.step(t.Context())
			}
		}
		w.faulty = false
		drain(t, c)
		equal(t, int64(len(from.records)-len(to.records)), c.total())
	})
}

func TestMessagesThatNeitherSideHasAreLost(t *testing.T) {
	forSeeds(t, 1, func(w *world) {
		from, to := w.queue("A", 0), w.queue("B", 0)
		from.produce(10)
		drain(t, from.copierTo(to, checkpoint{}))
		from.start, to.start = 6, 4
		c := from.copierTo(to, checkpoint{})
		drain(t, c)
		equal(t, loss{Expired: 4}, c.loss)
	})
}

func TestStateOfTheFirstMirrorReleaseLoads(t *testing.T) {
	var part statePart
	check.NoError(t, document{text: `{"owner":"o","layout":"created","queueCount":1,` +
		`"queues":[{"broker":"b","queue":2,"next":3,"stored":4,"copied":3,"end":5,"sum":6}]}`}.decode("G", &part))
	want := queueState{destination: destination{"b", 2}, checkpoint: checkpoint{3, 4, 3, 5, 6, loss{}}}
	equal(t, true, slices.Equal([]queueState{want}, part.Queues))
	const text = "T,7;A,b,0,1,2,1"
	equal(t, text, string(parseOrigin(text, "T", 7).encode("T", 7)))
}

// expireAll lets retention delete every message that a queue has now.
func (s *site) expireAll(d destination) (end int64) {
	q := s.queue("T", d.Broker, d.Queue)
	extent, err := q.extent(s.t.Context())
	check.NoError(s.t, err)
	eventually(s.t, "retention", func() bool {
		s.send(destination{d.Broker, 0}, strings.Repeat("x", 400_000), keys{"TAGS": "filler"})
		reply, err := s.admin.Transport.Call(s.t.Context(), s.master(d.Broker), code.DeleteExpiredCommitLog, nil, nil)
		check.NoError(s.t, check.Must(reply, err).Err())
		now, err := q.extent(s.t.Context())
		return err == nil && now.MinOffset == extent.MaxOffset
	})
	return extent.MaxOffset
}

func TestRetentionOvertakesAStoppedMirror(t *testing.T) {
	t.Parallel()
	a := startSite(t, keys{"fileReservedTime": "0", "mappedFileSizeCommitLog": "1048576", "maxMessageSize": "500000"},
		"broker-a")
	b := startSite(t, nil, "broker-a")
	a.putTopic(shape{"broker-a": 2}, nil)
	m := a.mirrorTo(b)
	a.awaitLagZero(b)
	eventually(t, "the mapping", func() bool { return b.shape()["broker-a"] == 2 })
	m.stop()
	a.putTopic(shape{"broker-a": 3}, nil) // The mirror has never seen the last queue.
	a.fill(5)
	a.expireAll(destination{"broker-a", 2})
	const table = "T broker-a/1 5 0 0 T broker-a/2 5 0 0 Total lost: "
	contains(t, a.command(b, "status"), table)

	m = a.mirrorTo(b, "-metrics", "127.0.0.1:0")
	eventually(t, "the gauge", func() bool { return m.total(lagMessages) == 0 && m.total(lostMessages) >= 15 })
	endpoint, err := m.openMetrics()
	check.NoError(t, err)
	defer endpoint.Close()
	background(t, endpoint.Run)
	var values []string
	for range 2 {
		response, err := http.Get(fmt.Sprintf("http://%s/metrics", endpoint.MetricsAddr()))
		check.NoError(t, err)
		text, err := io.ReadAll(response.Body)
		check.NoError(t, err)
		check.NoError(t, response.Body.Close())
		_, series, _ := strings.Cut(string(text), "\n"+metricPrefix+"expired_messages_total")
		values = append(values, strings.Fields(series)[1])
	}
	if values[0] != "0" || values[1] == "0" {
		t.Fatalf("increase() sees nothing in %v", values)
	}

	m.stop()
	m = a.mirrorTo(b)
	eventually(t, "the stored loss", func() bool { return m.total(lostMessages) >= 15 })
	got := a.command(b, "status", "-wait", "1m")
	contains(t, got, table)
	contains(t, got, "messages were not copied; -accept-loss")
}

func TestSkippedMessageFailsTheGateUntilItIsAccepted(t *testing.T) {
	a, b := startPair(t, 1, nil)
	a.imitate("castor")
	m := a.mirrorTo(b, "-skip", "T/broker-a/0/1")
	a.fill(1)
	a.awaitLagZero(b)

	// No copy follows the skipped message, so only the checkpoint can tell of it.
	var refused atomic.Int64
	a.answer(code.UpdateAndCreateSubscriptionGroup, func(header.Appender) *remoting.Reply {
		refused.Add(1)
		return reply(code.SystemBusy, nil)
	})
	a.fill(1)
	eventually(t, "the skip", func() bool { return m.total(lostMessages) == 1 })
	refused.Store(0)
	eventually(t, "the attempts to store it", func() bool { return refused.Load() >= 3 })
	contains(t, a.command(b, "status", "-wait", "1ms"), "the lag is still 1")
	a.answers.Clear()

	for range 2 {
		eventually(t, "the loss", func() bool {
			return strings.Contains(a.command(b, "status", "-wait", "1m"),
				"T broker-a/0 0 1 0 Total lost: 1 error: 1 messages were not copied; -accept-loss 1")
		})
		contains(t, a.command(b, "status", "-wait", "1m", "-accept-loss", "1"), "Total lost: 1 error: <nil>")
		m.stop()
		m = a.mirrorTo(b)
	}
}

func TestQueueThatIsRemovedBeforeItIsCopiedIsALoss(t *testing.T) {
	a, b := startPair(t, 3, nil)
	a.fill(1)
	m := a.mirrorTo(b)
	a.awaitLagZero(b)
	m.stop()
	a.send(destination{"broker-a", 2}, "stranded", nil)
	a.shrink(1, 1)
	contains(t, a.command(b, "status", "-wait", "1m"), "REMOVED T broker-a/2 0 0 1 Total lost: 1 error: 1 messages")
	a.shrink(3, 1)
	a.mirrorTo(b)
	a.awaitLagZero(b)
}

func TestQueueThatTheMirrorNeverSawIsALoss(t *testing.T) {
	a, b := startPair(t, 1, nil)
	a.fill(1)
	m := a.mirrorTo(b)
	a.awaitLagZero(b)
	m.stop()
	a.shrink(40, 40)
	a.send(destination{"broker-a", 16}, "stranded", nil)
	a.send(destination{"broker-a", 32}, "stranded", nil)
	a.shrink(1, 1)
	contains(t, a.command(b, "status", "-wait", "1m"),
		"REMOVED T broker-a/16 0 0 1 T broker-a/32 0 0 1 Total lost: 2 error: 2 messages")
	a.shrink(90, 90)
	a.send(destination{"broker-a", 89}, "far", nil)
	a.shrink(1, 1)
	contains(t, a.command(b, "status", "-former-queues", "90"), "T broker-a/89 0 0 1 Total lost: 3")
	contains(t, a.command(b, "status", "-former-queues", "65537"), "is at most 65536")
	a.shrink(90, 1)
	a.mirrorTo(b)
	a.awaitLagZero(b)
}
