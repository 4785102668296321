package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// withCountedSyncs runs a test in virtual time, with a broker that has the topic T, and whose log
// takes some time for a sync.
func withCountedSyncs(t *testing.T, delay time.Duration, test func(b *smallBroker, syncs *atomic.Int64)) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 100, map[string]string{"flushDiskType": "SYNC_FLUSH"})
		b.client.ok(code.UpdateAndCreateTopic, oneQueue("T"), nil)
		var syncs atomic.Int64
		b.mem.Inject(func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpSyncData && strings.Contains(path, "commitlog") {
				syncs.Add(1)
				time.Sleep(delay) // It is the time of the disk.
			}
			return nil
		})
		defer b.mem.Inject(nil)
		test(b, &syncs)
	})
}

func oneQueue(topic string) rawHeader {
	return rawHeader{
		"topic": topic, "defaultTopic": "TBW102", "readQueueNums": "1", "writeQueueNums": "1", "perm": "6",
		"topicFilterType": "SINGLE_TAG", "order": "false",
	}
}

func TestHeartbeatWithManyNewGroupsTakesFewSyncs(t *testing.T) {
	// On a quick disk, the request of a sole client makes its own syncs. Even that disk takes some time,
	// or the flusher could make any number of them while the request is still appending.
	for _, delay := range []time.Duration{time.Microsecond, 10 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			withCountedSyncs(t, delay, func(b *smallBroker, syncs *atomic.Int64) {
				for range 32 { // These make the client the sole one.
					b.client.ok(code.SendMessage, sendToQueueZero("T"), "x")
				}
				syncs.Store(0)
				beat := &body.HeartbeatData{ClientID: "c"}
				for i := range 100 {
					beat.ConsumerDataSet = append(beat.ConsumerDataSet,
						consumerBeat("c", fmt.Sprint("g", i), "T").ConsumerDataSet...)
				}
				b.client.ok(code.HeartBeat, nil, beat)
				for _, c := range beat.ConsumerDataSet {
					check.Equal(b.t, "the retry topic is stored", b.meta.IsStored("%RETRY%"+c.GroupName), true)
					b.until("the subscription is stored", func() bool {
						_, ok := b.store.State.Subscription(c.GroupName, "T")
						return ok
					})
				}
				if n := syncs.Load(); n > 3 {
					b.t.Errorf("%d syncs of %v", n, delay)
				}
			})
		})
	}
}

func TestConcurrentCreationsShareTheirSyncs(t *testing.T) {
	t.Parallel()
	type answer = chan *remoting.Reply
	for what, post := range map[string]func(p *peer, name string) answer{
		"heartbeats": func(p *peer, name string) answer {
			return p.post(code.HeartBeat, nil, consumerBeat("c", name, "T"))
		},
		"heartbeats at a follower": func(p *peer, name string) answer {
			return p.post(code.PrepareGroups, nil, consumerBeat("c", name, "T"))
		},
		"lookups of a proxy": func(p *peer, name string) answer {
			return p.post(code.GetSubscriptionGroupConfig, rawHeader{"group": name}, nil)
		},
		"topics": func(p *peer, name string) answer {
			return p.post(code.UpdateAndCreateTopic, oneQueue(name), nil)
		},
		"groups": func(p *peer, name string) answer {
			return p.post(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"`+name+`"}`)
		},
		"first sends": func(p *peer, name string) answer {
			return p.post(code.SendMessage, sendToQueueZero(name), "x")
		},
	} {
		t.Run(what, func(t *testing.T) {
			withCountedSyncs(t, 10*time.Millisecond, func(b *smallBroker, syncs *atomic.Int64) {
				var answers []answer
				for i := range 100 {
					answers = append(answers, post(b.client, fmt.Sprint("n", i)))
				}
				for i, a := range answers {
					check.NoError(b.t, (<-a).Err())
					name := fmt.Sprint("n", i)
					check.Equal(b.t, name+" exists", b.meta.Topic(name) != nil || b.meta.Group(name) != nil, true)
				}
				b.t.Logf("%d syncs", syncs.Load())
				if n := syncs.Load(); n > 5 {
					b.t.Errorf("%d syncs", n)
				}
			})
		})
	}
}

func TestConcurrentDeletionsShareTheirSyncs(t *testing.T) {
	withCountedSyncs(t, 10*time.Millisecond, func(b *smallBroker, syncs *atomic.Int64) {
		each := func(rc code.Request, header func(name string) rawHeader) {
			var answers []chan *remoting.Reply
			for i := range 50 {
				answers = append(answers, b.client.post(rc, header(fmt.Sprint("n", i)), nil))
			}
			for _, a := range answers {
				check.NoError(b.t, (<-a).Err())
			}
		}
		each(code.UpdateAndCreateTopic, oneQueue)
		each(code.UpdateConsumerOffset, func(name string) rawHeader {
			return rawHeader{"consumerGroup": "TOOLS_CONSUMER", "topic": name, "queueId": "0", "commitOffset": "0"}
		})
		syncs.Store(0)
		each(code.DeleteTopicInBroker, func(name string) rawHeader { return rawHeader{"topic": name} })
		check.Equal(b.t, "a topic is left", b.meta.Topic("n49") != nil, false)
		if n := syncs.Load(); n > 10 {
			b.t.Errorf("%d syncs", n)
		}
	})
}

func TestPopAndItsAckTakeTwoSyncs(t *testing.T) {
	for name, option := range map[string]popOption{"unordered": popAtMost(1), "ordered": popOrdered("")} {
		t.Run(name, func(t *testing.T) {
			withCountedSyncs(t, time.Millisecond, func(small *smallBroker, syncs *atomic.Int64) {
				const pause = 100 * time.Millisecond // The offset would follow by itself within it.
				b := popBroker{testBroker: small.testBroker}
				var counts []int64
				for sent := range int64(5) {
					b.fill(0, "a")
					syncs.Store(0)
					popped := b.pop("a", option)
					time.Sleep(pause)
					b.ack(popped...)
					time.Sleep(pause)
					counts = append(counts, syncs.Load())
					offset, _ := b.store.State.Offset("G", "T", 0)
					check.Equal(b.t, "the consumer offset", offset, sent+1)
				}
				// The first pop creates the group, and the lease time is logged once a second.
				check.Equal(b.t, "the fewest syncs", slices.Min(counts), 2)
			})
		})
	}
}
