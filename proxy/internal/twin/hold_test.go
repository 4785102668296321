package twin

import (
	"slices"
	"strings"
	"time"
)

const (
	// shortHold is how long a request is held that may get nothing. If the step outlasts it, it only tests less.
	shortHold = 3 * time.Second
	// longHold is for a request that a message must wake. After wakeTime, its deadline has woken it instead.
	longHold, wakeTime = 20 * time.Second, 15 * time.Second
	// maxEmptyHolds allows for unwanted messages and a switch of the master, which can each end a request.
	maxEmptyHolds = 8
)

// hold lets the first member wait at the end of queue 0. Something changes meanwhile, and then messages come.
// If the change does not concern the request, a wanted message must wake it. Otherwise the application
// sees only which messages it gets, not which request has brought them.
func (s *side) hold(st step) {
	s.read(0, 0, nil)
	m, change, wasReadable := s.members[0], *st.during, s.isReadable()
	holds := slices.Contains(m.rebalance(), 0) && s.mayHoldDuring(change)
	wakes := holds && s.mustWake(change, st.tags)
	var got []delivery
	status := ok
	wait := func() {}
	if request := m.poll(0, s.batchSize(0), shortHold); holds && !wakes {
		wait = func() { got, status, _ = request() }
	} else if wakes {
		wait = func() {
			for i := 0; i < maxEmptyHolds && status == ok && len(got) == 0; i++ {
				got, status, _ = m.poll(0, s.batchSize(0), longHold)()
				time.Sleep(time.Duration(i) * shortHold / 10)
			}
		}
	}
	ended := make(chan any, 1)
	go func() { ended <- attempt(wait) }()
	time.Sleep(shortHold / 10) // No request tells whether a pull is held.
	s.do(change)
	s.do(step{verb: "send", how: "plain", tags: st.tags})
	sentAt := time.Now()
	switch err := <-ended; {
	case s.members[0] != m:
		got = nil
	case err != nil:
		panic(err)
	case status != ok && wasReadable && s.isReadable() && change.verb != "recreate":
		s.note("held: %s", status)
	case wakes:
		s.note("woken: %t", len(got) > 0 && time.Since(sentAt) < wakeTime)
	}
	s.read(0, 0, got)
}

func (s *side) mustWake(change step, tags []string) bool {
	isBlocked := s.popsInOrder() && len(s.unfinished) > 0
	return strings.Contains("open decide join queues", change.verb) && s.isEnabled && s.permission == 6 &&
		!isBlocked && slices.ContainsFunc(tags, s.filter.wants)
}

func (s *side) mayHoldDuring(change step) bool {
	switch {
	case s.popsInOrder() && s.batch > 1: // The size of its batch would depend on when it wakes.
		return false
	case s.popsInOrder() && len(s.unfinished) > 0 && strings.Contains("reset skip recreate leave queues", change.verb):
		return false // The acknowledgements before the change would wake it.
	case change.verb == "subscribe":
		return !s.allows(heldFilters)
	case change.verb == "leave":
		return !s.allows(heldAfterLeaving)
	case change.verb == "recreate":
		return !s.allows(recreatedTopic)
	}
	return true
}
