package clustersim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
)

// operation is a request about the queue of mainFlow, or about one consumer offset of that queue.
type operation struct {
	workload.Request
	kind  operationKind
	value int64 // It is the message's offset, the queue's end, or the consumer offset.
}

type operationKind int

const (
	appendMessage operationKind = iota
	readEnd
	commitOffset
	readOffset
)

// probe makes one random operation other than a send. Several clients do so at once.
func (s *sim) probe() {
	const group = "TOOLS_CONSUMER"
	var o operation
	o.Addr, o.Begin = s.target(), time.Now()
	s.locked(func() {
		o.kind, o.value = pick(s.clientRand, readEnd, commitOffset, readOffset), 1+s.clientRand.Int64N(1<<40)
	})
	ctx, queue := context.Background(), adminclient.Broker{Name: groupName, Addr: o.Addr}.Queue(mainFlow, 0)
	switch o.kind {
	case readEnd:
		o.value, o.Err = s.client.admin.MaxOffset(ctx, queue)
	case commitOffset:
		o.Err = s.client.admin.CommitOffset(ctx, queue, group, o.value)
	case readOffset:
		o.value, o.Err = workload.CommittedOffset(ctx, s.client.admin, o.Addr, group, mainFlow, 0)
	}
	o.End = time.Now()
	s.locked(func() { s.operations = append(s.operations, o) })
}

// checkLinearizable requires the queue and the offset each to have behaved as one copy would. It runs
// outside the bubble, and allows for CopiesLost, StaleRead and KeptAside.
func (s *sim) checkLinearizable() {
	if !s.checked || len(s.losses) > 0 {
		return
	}
	var operations []operation
	for _, o := range s.operations {
		aside := o.kind >= commitOffset && s.keptAsideLocked(o.Request)
		if aside && o.kind == commitOffset {
			o.Err = errors.New("kept aside")
		}
		if o.kind == appendMessage || o.kind == commitOffset || !aside && s.currentLocked(o.Request) {
			operations = append(operations, o)
		}
	}
	ok := isLinearizable(operations)
	s.expectLocked(linearizable, ok, "the trace has the operations")
	for i := 0; !ok && i < len(operations); i++ {
		fmt.Println("operation", operations[i].Request, "of kind", operations[i].kind, "with", operations[i].value)
	}
}

// firstCopyLifetime is the least time for which a replica waits before it repeats a forwarded request.
const firstCopyLifetime = 300 * time.Millisecond

// isLinearizable takes the operations that have succeeded, and the failed commits whose offsets were
// read. Those can have taken effect at any later time. Failed sends leave gaps in the queue. A commit
// can take effect twice before its answer, if it has taken long enough for a replica to repeat it.
func isLinearizable(operations []operation) bool {
	var queue, offset []porcupine.Operation
	for _, o := range operations {
		p := porcupine.Operation{Input: o, Call: o.Begin.UnixNano(), Return: o.End.UnixNano()}
		if o.Err != nil {
			p.Return = math.MaxInt64
		}
		wasRead := func(r operation) bool { return r.kind == readOffset && r.value == o.value }
		switch {
		case o.Err != nil && (o.kind != commitOffset || !slices.ContainsFunc(operations, wasRead)):
		case o.kind < commitOffset:
			queue = append(queue, p)
		case o.kind == commitOffset && o.Err == nil && o.End.Sub(o.Begin) > firstCopyLifetime:
			offset = append(offset, p, p)
		default:
			offset = append(offset, p)
		}
	}
	model := porcupine.Model{
		Init: func() any { return int64(0) },
		Step: func(state, input, _ any) (bool, any) {
			switch now, o := state.(int64), input.(operation); o.kind {
			case appendMessage:
				return o.value >= now, o.value + 1
			case readEnd:
				return o.value >= now, o.value
			default:
				return o.kind == commitOffset || o.value == now, o.value
			}
		},
	}
	return porcupine.CheckOperations(model, queue) && porcupine.CheckOperations(model, offset)
}

func TestIsLinearizable(t *testing.T) {
	op := func(kind operationKind, value, begin, end int64) (o operation) {
		o.kind, o.value, o.Begin, o.End = kind, value, time.Unix(begin, 0), time.Unix(end, 0)
		if end == 0 {
			o.Err = context.DeadlineExceeded
		}
		return o
	}
	f := func(name string, want bool, operations ...operation) {
		if isLinearizable(operations) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
	f("an old end", false, op(appendMessage, 1, 1, 2), op(readEnd, 1, 3, 4))
	f("an old end during a send", true, op(appendMessage, 1, 1, 5), op(readEnd, 1, 3, 4))
	f("an end that is too early", false, op(readEnd, 2, 1, 2), op(appendMessage, 1, 3, 4))
	f("a later send comes first", false, op(appendMessage, 1, 1, 2), op(appendMessage, 0, 3, 4))
	f("a lost offset", false, op(commitOffset, 7, 1, 2), op(readOffset, 0, 3, 4))
	f("a late commit", true, op(commitOffset, 7, 1, 0), op(readOffset, 0, 3, 4), op(readOffset, 7, 5, 6))
	around := func(first operation) []operation {
		return []operation{first, op(readOffset, 7, 2, 3), op(commitOffset, 8, 4, 5), op(readOffset, 7, 8, 9)}
	}
	f("a commit is repeated before its answer", true, around(op(commitOffset, 7, 1, 6))...)
	f("a commit is repeated after its answer", false, around(op(commitOffset, 7, 1, 3))...)
	f("an offset goes back", false, op(commitOffset, 7, 1, 0), op(readOffset, 7, 3, 4), op(readOffset, 0, 5, 6))
}
