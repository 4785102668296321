package lmq

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

func (r *replica) admit(queue string) error {
	_, err := r.Admit(queue, "", maxQueues)
	return err
}

// fill sends to new queues until one is refused, and returns their number.
func (r *replica) fill(l *testLog, name func(int) string) (n int) {
	for ; n < 5000 && r.admit(name(n)) == nil; n++ {
		l.send(name(n), "0")
		r.follow(l)
	}
	return n
}

func TestQueuesAreChargedByTheirNames(t *testing.T) {
	for _, prefix := range []string{"%LMQ%", "%LMQ%$P$"} {
		for nameLen, want := range map[int]int{36: 1000, 480: 88} {
			l := newLog()
			r := newReplica(t, l.clock)
			r.Memory = brokertest.Account(limits.LMQKind, 1000)
			name := func(i int) string { return fmt.Sprintf("%s%0*d", prefix, nameLen, i) }
			if n := r.fill(l, name); n < want-5 || n > want+5 {
				t.Errorf("%d queues fit with the prefix %s and names of %d bytes, want %d", n, prefix, nameLen, want)
			}
			brokertest.Refused(t, r.admit(name(9999)), code.LMQQuotaExceeded, "memory")
			check.NoError(t, r.admit(name(0)))
		}
	}
}

func TestOneParentLeavesRoomForOthers(t *testing.T) {
	l, r := startTable(t)
	r.Memory = brokertest.Account(limits.LMQKind, 1000)
	r.fill(l, func(i int) string { return fmt.Sprintf("%%LMQ%%$P$%0480d", i) })
	others := r.fill(l, func(i int) string { return fmt.Sprint("%LMQ%$Q$", i) })
	check.Equal(t, "a fifth of the limit is left", others >= 190, true)

	l.change(state.TopicDelete("P"))
	r.follow(l)
	check.Equal(t, "the size after a deletion", r.Size(), int64(others))
}

func TestACheckpointOfLongNamesNeedsOneBuffer(t *testing.T) {
	l, r := startTable(t)
	r.Memory = brokertest.Account(limits.LMQKind, 1000)
	r.fill(l, func(i int) string { return fmt.Sprintf("%%LMQ%%$P$%0480d", i) })
	d := r.captureLocked()
	d.complete()
	check.Equal(t, "the capacity", cap(d.rows), r.estimateRowsLocked())
}

func TestUsersOfQueuesAndClientsSurviveARestartAndASnapshot(t *testing.T) {
	l, r := startTable(t)
	long := strings.Repeat("c", 500)
	r.do(l, Op{Kind: Create, User: "ann", Items: []Item{{Name: "%LMQ%a"}, {Name: "%LMQ%$P$a"}}})
	r.do(l, Op{Kind: Create, User: "bob", Items: []Item{{Name: "%LMQ%a"}}})
	op := Op{Kind: Subscribe, GroupKey: g, Client: long, User: "bob", Items: []Item{{Name: "a"}, {Name: "b"}}}
	l.change(op.Change())
	l.send("%LMQ%a", "0")
	r.follow(l)
	check.NoError(t, r.save())
	r.restart()
	other := newReplica(t, l.clock)
	other.install(r)
	for _, r := range []*replica{r, other} {
		check.Equal(t, "ann's", r.users.usageOf("ann"), usage{queues: 2})
		check.Equal(t, "bob's", r.users.usageOf("bob"), usage{queues: 1, excess: usageOfClient(long).excess})
	}
	l.change(state.TopicDelete("P"))
	r.follow(l)
	check.Equal(t, "what is left", fmt.Sprint(r.users.usageOf("ann"), r.users.usageOf("bob")), "{1 0} {0 0}")
}

func TestALiteTopicWhoseFirstSendHasFailedExpires(t *testing.T) {
	l, r := startTable(t)
	r.do(l, Op{Kind: Create, User: "ann", Items: []Item{{Name: "%LMQ%$P$failed"}}})
	check.Equal(t, "expired at once", len(r.Expired("P", l.clock.NowMs()-1, nil, nil, 9)), 0)
	r.do(l, Op{Kind: Expire, Items: r.Expired("P", l.clock.NowMs()+1000, nil, nil, 9)})
	check.Equal(t, "ann's", r.users.usageOf("ann"), usage{})
}
