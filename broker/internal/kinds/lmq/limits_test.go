package lmq

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// fill sends to new queues until one is refused, and returns their number.
func (r *replica) fill(l *testLog, name func(int) string) (n int) {
	for ; n < 5000 && r.Admit(name(n), maxQueues) == nil; n++ {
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
			brokertest.Refused(t, r.Admit(name(9999), maxQueues), code.LMQQuotaExceeded, "memory")
			check.NoError(t, r.Admit(name(0), maxQueues))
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
