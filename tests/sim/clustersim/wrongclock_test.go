package clustersim

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

const (
	// followTime is how long a group may take to follow a step that most of its replicas have made.
	followTime = 2 * time.Second
	// clockNoiseMs is the error up to which a replica uses its own clock.
	clockNoiseMs = 100
	// briefStep is a time for which no group follows a step that only one of its replicas has made.
	briefStep = time.Minute
	// storeTimeSlack is how far a true store time may be from the send.
	storeTimeSlack = 3 * time.Second
)

// timelessKinds are the flows and settings in which nothing waits for a time or expires. A run has only
// these if its group may follow a wrong clock, because the others could then be late by the whole step.
var timelessKinds = []string{"ordered", "batch", "offset", "topic"}

// outvotesOneClock reports whether most replicas have a right clock while one has a wrong one.
func (t topology) outvotesOneClock() bool { return t.replicas > 2 }

// wrongClock describes a step of one replica's clock, which is corrected later.
type wrongClock struct {
	role     role
	step     time.Duration
	lasts    time.Duration
	restarts bool // The replica restarts while its clock is wrong.
}

func drawWrongClock(rng *rand.Rand, r role) wrongClock {
	size := pick(rng, time.Minute, 24*time.Hour, 10*24*time.Hour, 10*24*time.Hour)
	limit := pick(rng, 5*time.Second, 5*time.Second, 20*time.Second, 20*time.Second, 3*time.Minute)
	return wrongClock{
		role:     r,
		step:     between(rng, size/10, size) * pick[time.Duration](rng, 1, 1, -1),
		lasts:    between(rng, 2*time.Second, limit),
		restarts: rng.IntN(3) == 0,
	}
}

func (c wrongClock) mistake() mistake {
	return mistake{script: c.script, single: c.role == asMaster, misleads: c.misleads()}
}

// misleads reports whether a group without a majority may follow the step. A process that starts with a
// wrong clock has seen no step.
func (c wrongClock) misleads() bool { return c.restarts || c.lasts > briefStep }

func (c wrongClock) script(s *sim) {
	s.changeHours()
	b := s.replicaIn(c.role)
	s.stepClock(b, c.step.Milliseconds(), c.lasts)
	if c.restarts {
		s.pass(time.Second)
		s.restartWith(b, func() {})
	}
	s.finishRepairs()
	if c.misleads() && !s.outvotesOneClock() { // The correction is a step too, and must last before it is followed.
		return
	}
	for range 3 {
		s.checkStoreTime()
		time.Sleep(time.Second)
	}
}

// checkStoreTime sends a message, and compares its store time with the true time.
func (s *sim) checkStoreTime() {
	var m *sent
	var stored *adminclient.Message
	found := s.await(recoveryTime, func() bool {
		m = s.send(s.master())
		if !m.Succeeded() {
			return false
		}
		var err error
		at := adminclient.Broker{Name: groupName, Addr: m.StoreHost}
		stored, err = s.operator.admin.MessageAt(context.Background(), at, mainFlow, m.Position)
		return err == nil
	})
	if !found {
		s.fail(staysDown, "no message can be sent and read after the correction: %v", m.Request)
		return
	}
	storeTime := time.UnixMilli(stored.Record.StoreTimestamp())
	s.locked(func() {
		isTrue := storeTime.After(m.Begin.Add(-storeTimeSlack)) && storeTime.Before(m.End.Add(storeTimeSlack))
		s.expectLocked(keepsTime, isTrue, "the store time of %s is off by %v",
			m.name, storeTime.Sub(m.Begin).Round(time.Second))
	})
}
