package broker

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/delay"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// undoModel sends messages to queue 1 of T, and knows which of them must arrive.
type undoModel struct {
	popBroker
	random  *rand.Rand
	sent    int
	owed    map[string]bool
	handles map[string]string
	open    []*header.EndTransactionRequest
}

// act does one thing that a producer can do.
func (m *undoModel) act() {
	m.sent++
	text := fmt.Sprint("m", m.sent)
	switch m.random.IntN(7) {
	case 0:
		m.client.send("T", 1, text)
	case 1, 2:
		delay := fmt.Sprint(1 + m.random.IntN(4000))
		m.handles[text] = m.client.send("T", 1, text, message.PropTimerDelayMs, delay).RecallHandle
	case 3:
		m.client.send("T", 1, text, message.PropDelay, fmt.Sprint(1+m.random.IntN(2)))
	case 4:
		m.open = append(m.open, m.client.begin(text))
	case 5:
		m.withdraw()
		return
	default:
		time.Sleep(time.Duration(m.random.IntN(700)) * time.Millisecond)
		return
	}
	m.owed[text] = true
}

// withdraw rolls a transaction back, and tries to recall a timer.
func (m *undoModel) withdraw() {
	if len(m.open) > 1 {
		m.open[0].CommitOrRollback = message.FlagRollback
		m.client.ok(code.EndTransaction, m.open[0], nil)
		delete(m.owed, m.open[0].MsgID)
		m.open = m.open[1:]
	}
	if texts := slices.Sorted(maps.Keys(m.handles)); len(texts) > 0 {
		text := texts[m.random.IntN(len(texts))]
		if m.client.call(code.RecallMessage, recallRequest("T", m.handles[text]), nil).Err() == nil {
			delete(m.owed, text)
		}
	}
}

func TestUndoIsExact(t *testing.T) {
	for seed := range uint64(6) {
		eachInVirtualTime(t, func(t *testing.T) {
			m := undoModel{
				popBroker: startPopBroker(t, 2, "recallMessageEnable", "true"), random: rand.New(rand.NewPCG(seed, 0)),
				owed: map[string]bool{}, handles: map[string]string{},
			}
			for range 3 {
				for range 15 {
					m.act()
				}
				m.client.dropTopic("T")
				time.Sleep(time.Duration(m.random.IntN(3)) * time.Second)
				m.withdraw()
				for range m.random.IntN(2) * 10 { // The first send creates the topic again.
					m.act()
				}
				if m.random.IntN(3) == 0 {
					m.restart()
				}
				m.client.restore(topicT, 0)
			}
			m.awaitTransactions(len(m.open), 0)
			for _, commit := range m.open {
				m.client.ok(code.EndTransaction, commit, nil)
			}
			time.Sleep(6 * time.Second)
			m.equal(fmt.Sprint("the messages of seed ", seed), fmt.Sprint(sorted(bodies(m.all("T", 1)))),
				fmt.Sprint(slices.Sorted(maps.Keys(m.owed))))
		})
	}
}

func TestNextMasterReturnsTheOtherPendingMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		b := popBroker{testBroker: g.master}
		b.putTopic("T", "")
		b.fill(0, strings.Repeat("a ", 260), message.PropTimerDelaySec, "4")
		b.fill(0, "c", message.PropDelay, "2")
		b.client.dropTopic("T")
		time.Sleep(6 * time.Second)
		// A crash has left the note that c is back, without c.
		id := b.all("SCHEDULE_TOPIC_XXXX", 1)[0].PhyOffset()
		torn := orphan.Reference{Kind: orphan.Returned, Topic: "T", ID: id, Key: "1 1"}
		check.NoError(t, b.orphans.Add(b.journal.Active(), torn))
		// The copy of c ends the term. One batch of timers is back by then.
		b.orphans.Copiers[orphan.Delayed] = func(
			n orphan.Reference, v *message.View, c *body.TopicConfig,
		) message.Draft {
			b.journal.Active().End()
			return delay.CopyOrphan(n, v, c)
		}
		reply := b.client.call(code.UndoDeletion, nil, restorationOf(b.client.deletions(topicT)[0]))
		b.equal("the restoration has failed", reply.Err() != nil, true)
		b.stop()
		g.replica.awaitMastership()
		g.replica.until("the restoration is finished", func() bool {
			return g.replica.client.deletions(topicT)[0].State == adminext.Restored
		})
		time.Sleep(time.Second)
		b.equal("the messages", strings.Join(sorted(bodies(g.replica.all("T", 0))), ""), strings.Repeat("a", 260)+"c")
	})
}

func TestExpiredPendingMessagesCountAsMissed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 2, "fileReservedTime", "0")
		b.pop("")
		b.commitOffset("G", "T", 0, 0)
		b.fill(0, "early", message.PropTimerDelaySec, "600")
		b.client.begin("open")
		for b.store.Log.End() < b.store.Log.SegmentSize() {
			b.client.send("U", 0, strings.Repeat("x", 1<<19))
		}
		b.fill(0, "late", message.PropTimerDelaySec, "600")
		b.client.dropTopic("T")
		b.until("the first segment is deleted", func() bool {
			time.Sleep(2 * time.Second)
			return b.store.Clean(true) == nil && b.store.Log.Min() > 0
		})
		b.equal("the losses", fmt.Sprint(b.client.restore(topicT, 0).Losses),
			"[2 pending messages have expired or are damaged, and count as missed.]")
		b.expectTimers(1)
		b.equal("the misses", b.client.missed(), "G T -1 0-2 2 retention")
	})
}

func TestNothingIsDeliveredToATopicDuringItsDeletion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 2)
		b.fill(1, "timer", message.PropTimerDelaySec, "1")
		b.fill(1, "delayed", message.PropDelay, "1")
		commit := b.client.begin("open")
		b.meta.Subscribe(meta.Listener{Deleting: func(*journal.Term, []meta.Deletion) ([]state.Change, error) {
			b.client.refused(code.EndTransaction, commit, nil, code.TopicNotExist, "is being deleted")
			time.Sleep(2 * time.Second)
			return nil, nil
		}})
		check.NoError(t, b.meta.DeleteTopic("T", meta.ThisGroup))
		b.client.restore(topicT, 0)
		b.client.ok(code.EndTransaction, commit, nil)
		time.Sleep(time.Second)
		b.equal("the messages", fmt.Sprint(sorted(bodies(b.all("T", 1)))), "[delayed open timer]")
	})
}

func TestAllThatWaitsForATopicIsCounted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 2)
		b.fill(0, "retried")
		b.change(b.pop("retried")[0], 0)
		b.client.ok(code.ConsumerSendMsgBack,
			rawHeader{"group": "Pullers", "delayLevel": "9", "offset": fmt.Sprint(b.all("T", 0)[0].PhyOffset())}, nil)
		b.fill(0, "a b c d", message.PropTimerDelaySec, "600")
		b.fill(0, "e f g", message.PropDelay, "9")
		b.client.send("U", 0, "other", message.PropDelay, "9")
		b.client.begin("open")
		time.Sleep(2 * time.Second)
		reply := b.client.ok(code.ListOwnTopics, rawHeader{usage.Field: "T", usage.WaitingField: "true"}, nil)
		var reports map[string]usage.Report
		check.NoError(t, json.Unmarshal(reply.Body, &reports))
		b.equal("what waits", reports["T"].Waiting.String(), "timers 4, delayed 3, open transactions 1, retries 2")
	})
}
