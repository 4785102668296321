package upstream_test

import (
	"errors"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
)

// register sets a heartbeat, and begins to send it to the broker group a.
func register(w *fake.World, link *upstream.Link, body string) <-chan error {
	link.SetHeartbeat(&upstream.Request{Code: code.HeartBeat, Body: []byte(body)})
	done := make(chan error, 1)
	go func() { done <- link.Register([]string{"a"}, time.Minute) }()
	w.Pass(time.Second)
	return done
}

func TestNoHeartbeatOvertakesANewerOne(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link := newLink(w, nil)
		w.A.On(code.HeartBeat, fake.Hold)
		first, second := register(w, link, "old"), register(w, link, "new")
		for _, want := range []string{"old", "new", "new"} { // The connection begins with a copy of the first.
			beat := w.A.One(code.HeartBeat)
			check.Equal(w, "the heartbeat", beat.Body, want)
			fake.Answer(nil, "")(beat)
			w.Pass(time.Second)
		}
		check.NoError(w, errors.Join(<-first, <-second))
	})
}

func TestAnUnansweredHeartbeatHoldsUpTheNextOnlyForAWhile(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.A.On(code.HeartBeat, fake.Hold, fake.Answer(nil, ""))
		check.NoError(w, <-register(w, newLink(w, nil), "beat"))
		w.A.Count(code.HeartBeat, 2)
	})
}

func TestADepartureDoesNotOvertakeAHeartbeat(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link := newLink(w, nil)
		w.A.On(code.HeartBeat, fake.Hold)
		done := make(chan error, 2)
		for _, rc := range []code.Request{code.HeartBeat, code.UnregisterClient} {
			go func() { done <- link.Broadcast([]string{"a"}, upstream.Request{Code: rc}, time.Minute) }()
			w.Pass(time.Second)
		}
		w.A.Count(code.UnregisterClient, 0)
		fake.Answer(nil, "")(w.A.One(code.HeartBeat))
		check.NoError(w, errors.Join(<-done, <-done))
		w.A.One(code.UnregisterClient)
	})
}

func TestAHeartbeatThatWaitsIsNotSentAfterItsClientHasLeft(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		link := newLink(w, nil)
		w.A.On(code.HeartBeat, fake.Hold)
		done := register(w, link, "beat")
		link.SetHeartbeat(nil)
		fake.Answer(nil, "")(w.A.One(code.HeartBeat))
		check.Equal(w, "the outcome", <-done, upstream.ErrLinkClosed)
		w.A.Count(code.HeartBeat, 0)
	})
}
