package deadletter

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

const letters = "%DLQ%g"

// fixture is a master on which the group g has six dead letters.
type fixture struct {
	*brokertest.Broker
	t       *testing.T
	service *Service
}

func start(t *testing.T) fixture {
	b := brokertest.New(t, nil)
	b.Start()
	b.PutGroup("g")
	b.PutTopic(letters, 1)
	for range 6 {
		b.Put(letters, 0, "text")
	}
	b.Clock.Advance(workerTimeout)
	return fixture{b, t, &Service{
		Tables: b.Store.State, Queues: b.Store.Queues, Store: b.Store, Journal: b.Journal, Meta: b.Meta,
		Account: b.Offsets.Account, Clock: b.Clock, FirstKept: b.Store.MinOffset,
		KeptFrom: func(string) map[int32]int64 { return nil },
	}}
}

func round(f fixture) { check.NoError(f.t, f.service.accountFor(f.Term, "g")) }

func expire(below int64) func(fixture) {
	return func(f fixture) { f.Commit(state.EmptiedPut(letters, 0, below)) }
}

func dismiss(begin, end int64) func(fixture) {
	m := &adminext.DeadLetterMarks{Group: "g", Ranges: []Range{{Begin: begin, End: end, State: adminext.Dismissed}}}
	return func(f fixture) { check.NoError(f.t, f.service.Mark(m)) }
}

func TestOnlyOpenLettersAreAnnouncedAndMissed(t *testing.T) {
	type steps = []func(fixture)
	looks := func(f fixture) { f.Commit(state.OffsetPut("w", letters, 0, 2)) }
	defined := func(f fixture) { f.Definitions.Forked = func() bool { return true } }
	handedOver := func(f fixture) { f.service.FirstKept = func(*queue.Queue) (int64, error) { return 5, nil } }
	kept := func(f fixture) { f.service.KeptFrom = func(string) map[int32]int64 { return map[int32]int64{} } }
	displaced := func(f fixture) { f.service.KeptFrom = func(string) map[int32]int64 { return map[int32]int64{0: 1} } }
	for name, c := range map[string]struct {
		steps steps
		want  string
	}{
		"stored":                    {steps{round, dismiss(0, 2)}, "oldest 2"},
		"kept":                      {steps{kept}, ""},
		"displaced":                 {steps{displaced}, "oldest 0"},
		"expired":                   {steps{round, expire(2), round, expire(6)}, "missed 0-6, "},
		"handled":                   {steps{dismiss(1, 3), round, expire(4)}, "missed 0-1, missed 3-4, oldest 4"},
		"marked after the expiry":   {steps{round, dismiss(0, 4), expire(4), dismiss(4, 6)}, ""},
		"expired before an upgrade": {steps{expire(2), round, expire(3)}, "missed 2-3, oldest 3"},
		"consumed by a worker":      {steps{round, looks, defined, expire(4)}, "missed 2-4, oldest 4"},
		"only looked at":            {steps{round, looks, expire(4)}, "missed 0-4, oldest 4"},
		"handed over":               {steps{round, handedOver, round, expire(4)}, "oldest 5"},
	} {
		f := start(t)
		for _, step := range append(c.steps, round) {
			step(f)
		}
		end := f.Store.Log.Appended()
		round(f)
		check.Equal(t, name+": the log after an idle round", f.Store.Log.Appended(), end)
		var got string
		for _, s := range f.service.Account.Skips(account.Key{Group: "g", Topic: letters}) {
			check.Equal(t, name+": open", s.Open, true)
			got += fmt.Sprintf("missed %d-%d, ", s.Begin, s.End)
		}
		for _, p := range f.service.Expiring("g") {
			got += fmt.Sprint("oldest ", p.Owed)
		}
		check.Equal(t, name, got, c.want)
	}
}

func TestALetterThatAWorkerHasSkippedStaysOwed(t *testing.T) {
	f := start(t)
	f.Definitions.Forked = func() bool { return true } // Every group counts as defined.
	f.Commit(state.OffsetPut("w", letters, 0, 3))
	dismiss(3, 4)(f)
	q := f.Store.Queues.Get(letters, 0)
	check.Equal(t, "after its work", f.service.FirstOpen("g", q, 3), 4)
	check.NoError(t, f.service.Account.Commit(f.Term, func(e *account.Entry) {
		e.Pass(account.Key{Group: "w", Topic: letters}, 1, 2, adminext.Reset)
	}))
	check.Equal(t, "after a skip", f.service.FirstOpen("g", q, 3), 1)
}
