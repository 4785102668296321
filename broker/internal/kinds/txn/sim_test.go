package txn

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/logsim"
	"github.com/castor-mq/castor/message"
)

// order is a producer's local transaction. It is decided when a half message is acknowledged.
type order struct {
	key             string
	decided, commit bool
}

type simulation struct {
	*logsim.Group[*Table]
	orders  map[string]*order
	network []func() // requests, which arrive in any order, any number of times
}

func halfDraft(key, body string) message.Draft {
	props := "REAL_TOPIC\x01T\x02PGROUP\x01P\x02UNIQ_KEY\x01" + key
	return message.Draft{Topic: rocketmq.HalfTopic, Body: []byte(body), Properties: []byte(props)}
}

func (s *simulation) begin() {
	o := &order{key: strconv.Itoa(len(s.orders))}
	s.orders[o.key] = o
	s.network = append(s.network, func() {
		id := s.Append(halfDraft(o.key, o.key)).PhyOffset()
		s.Await(func() {
			if !o.decided && s.Rand.IntN(4) > 0 {
				o.decided, o.commit = true, s.Rand.IntN(3) > 0
				s.network = append(s.network, func() { s.end(o, id) })
			}
		})
	})
}

// end ends a transaction, and checks the outcome at the time of the answer.
func (s *simulation) end(o *order, id int64) {
	x, ok := s.Master().find(id)
	switch {
	case ok && o.commit && s.Master().claim(id, committingSend):
		s.Append(commitDraft(&x, s.At(x.at), logsim.Host, 1))
	case ok && !o.commit && s.Master().claim(id, ending):
		s.Append(opDraft(opEnd, s.NowMs, id))
	}
	s.Await(func() { s.verify(o) })
}

func (s *simulation) verify(o *order) {
	visible := 0
	for _, v := range s.Confirmed() {
		if string(v.Topic()) == "T" && string(v.Body()) == o.key {
			visible++
		}
	}
	if visible > 1 || (visible == 1) != o.commit {
		s.Fail(fmt.Errorf("message %s (committed: %v) is visible %d times", o.key, o.commit, visible))
	}
}

func (s *simulation) round(maxChecks int64) {
	table, p := s.Master(), policy{timeoutMs: 300, maxAgeMs: math.MaxInt32, maxChecks: maxChecks}
	for _, x := range table.list() {
		switch p.next(&x, s.NowMs) {
		case check:
			s.Append(opDraft(opCheck, s.NowMs, x.id))
			if o := s.orders[x.key]; o.decided {
				s.network = append(s.network, func() { s.end(o, x.id) })
			}
		case discard:
			s.move(x, rocketmq.CheckMaxTopic)
		case setAside:
			if table.claim(x.id, unclaimed) {
				s.Append(opDraft(opAside, s.NowMs, x.id))
			}
		case forget:
			if table.claim(x.id, ending) {
				s.Append(opDraft(opEnd, s.NowMs, x.id))
			}
		}
	}
}

func (s *simulation) move(x transaction, topic string) {
	if s.Master().claim(x.id, unclaimed) {
		s.Append(moveDraft(&x, s.At(x.at), logsim.Host, topic))
	}
}

// resumeAll resumes the discarded transactions and relocates the others.
func (s *simulation) resumeAll() {
	for _, x := range s.Master().list() {
		x.checks = 0
		s.move(x, rocketmq.HalfTopic)
	}
}

func run(seed uint64) *simulation {
	s := &simulation{Group: logsim.New(seed, NewTable, (*Table).beginTerm), orders: map[string]*order{}}
	s.begin()
	for range 400 {
		switch n := s.Rand.IntN(100); {
		case n < 10:
			s.begin()
		case n < 17:
			s.round(2)
		case n < 18:
			s.resumeAll()
		default:
			s.network[len(s.network)-1-s.Rand.IntN(min(len(s.network), 12))]()
		}
		s.Step()
	}
	// Once the faults stop, checks alone must bring every decided transaction to its end.
	s.Settle()
	s.resumeAll()
	s.Settle()
	s.network, s.NowMs = nil, s.NowMs+1000
	s.round(math.MaxInt32)
	for _, answer := range s.network {
		answer()
	}
	s.Settle()
	for i := range len(s.orders) {
		s.verify(s.orders[strconv.Itoa(i)])
	}
	for _, x := range s.Master().list() {
		if s.orders[x.key].decided && !x.aside {
			s.Fail(fmt.Errorf("transaction %s never ends", x.key))
		}
	}
	return s
}

func simulate(seed uint64) error { return run(seed).Err }

func TestSimulation(t *testing.T) { logsim.Run(t, simulate) }

func TestReusedKeyWithAnotherBodyIsAnotherTransaction(t *testing.T) {
	g := logsim.New(0, NewTable, nil)
	first, second := g.Append(halfDraft("k", "one")), g.Append(halfDraft("k", "two"))
	g.Append(commitDraft(parse(first.PhyOffset(), first), first, logsim.Host, 1))
	g.Settle()
	if list := g.Master().list(); g.Err != nil || len(list) != 1 || list[0].id != second.PhyOffset() {
		t.Errorf("unfinished: %+v, error %v", list, g.Err)
	}
}

func TestPolicy(t *testing.T) {
	const now = 1000
	p := policy{timeoutMs: 10, maxAgeMs: 100, maxChecks: 3}
	for name, c := range map[string]struct {
		x    transaction
		want action
	}{
		"young":                   {transaction{seenMs: now - 10}, wait},
		"timed out":               {transaction{seenMs: now - 11}, check},
		"immune":                  {transaction{seenMs: now - 500, immunityMs: 500}, wait},
		"after a long immunity":   {transaction{seenMs: now - 501, immunityMs: 500}, check},
		"too old":                 {transaction{seenMs: now - 101}, discard},
		"checked too often":       {transaction{seenMs: now - 11, checks: 3}, discard},
		"just inherited":          {transaction{seenMs: now - 10, priorMs: 5000}, wait},
		"inherited immunity":      {transaction{seenMs: now - 11, priorMs: 490, immunityMs: 500}, check},
		"inherited age":           {transaction{seenMs: now - 11, priorMs: 90}, discard},
		"its topic was deleted":   {transaction{seenMs: now, orphaned: true}, forget},
		"expired after a discard": {transaction{at: -1, discarded: true}, forget},
	} {
		if got := p.next(&c.x, now); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(run(1).Master().Encode(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		first, second := NewTable(), NewTable()
		if first.Decode(data) != nil {
			return
		}
		encoded := first.Encode(nil)
		if err := second.Decode(encoded); err != nil || !bytes.Equal(second.Encode(nil), encoded) {
			t.Errorf("the table does not survive a round trip: %v", err)
		}
	})
}
