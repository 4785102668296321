package portkeeper

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/remoting"
)

const (
	probeTimeout = time.Second
	// stragglerWait limits the wait for further probes once one replica has answered.
	stragglerWait = 100 * time.Millisecond
	// surveyMaxAge is how long connections share the result of one round of probes.
	surveyMaxAge   = 20 * time.Millisecond
	surveyInterval = 250 * time.Millisecond
	// electionWait is how long after the broker's end connections wait for a master, which saves a
	// hop.
	electionWait = 300 * time.Millisecond
	dialTimeout  = 2500 * time.Millisecond
)

// health is the result of a probe. A higher value makes a better target.
type health int

const (
	down    health = iota // the port is closed, or held by a keeper
	silent                // there was no answer in time
	running               // the broker does not tell its role
	follower
	master
)

type target struct {
	addr   string
	rank   int // the index in replicas.addrs
	health health
}

// replicas chooses the replica to relay to.
type replicas struct {
	addrs   []string
	proxies membership.ProxyPolicy
	started time.Time

	mu       sync.Mutex // held during a survey
	best     target
	surveyed time.Time // when the last survey began
}

// dial connects to the best replica and announces the client's address. The choice rests on probes
// that were sent at most maxAge ago.
func (r *replicas) dial(ctx context.Context, client *handoff.State, maxAge time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	for ; ctx.Err() == nil; clock.Pause(ctx, surveyMaxAge) {
		best := r.survey(time.Now().Add(-maxAge))
		awaitsElection := best.health == follower && time.Since(r.started) < electionWait
		if best.health < running || awaitsElection {
			continue
		}
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", best.addr)
		if err != nil {
			continue
		}
		header := r.proxies.Sign(proxyproto.Header{
			Source: client.Peer, Tag: handoff.RelayTag, IsDirect: client.IsDirect,
		})
		if _, err = nc.Write(header.Bytes()); err == nil {
			return nc, nil
		}
		_ = nc.Close()
	}
	return nil, ctx.Err()
}

// awaitAllDown returns when no replica can be reached or ctx ends. A silent replica may only be
// slow.
func (r *replicas) awaitAllDown(ctx context.Context) {
	for ctx.Err() == nil && r.survey(time.Now().Add(-surveyMaxAge)).health != down {
		clock.Pause(ctx, surveyInterval)
	}
}

// survey probes all replicas and returns the best, unless a survey has begun after the given time.
func (r *replicas) survey(after time.Time) target {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.surveyed.After(after) {
		return r.best
	}
	r.surveyed = time.Now()
	results := make(chan target, len(r.addrs))
	for i, addr := range r.addrs {
		go func() { results <- target{addr, i, probe(addr)} }()
	}
	r.best = target{}
	var timeout <-chan time.Time
	for left := len(r.addrs); left > 0 && r.best.health != master; left-- {
		select {
		case t := <-results:
			winsTie := t.health == r.best.health && t.rank < r.best.rank
			if t.health > r.best.health || winsTie {
				r.best = t
			}
			if t.health >= running {
				timeout = time.After(stragglerWait)
			}
		case <-timeout:
			return r.best
		}
	}
	return r.best
}

func probe(addr string) health {
	nc, err := net.DialTimeout("tcp", addr, probeTimeout)
	if errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.ENETUNREACH) {
		return down
	}
	if err != nil {
		return silent
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(probeTimeout))
	_, _ = nc.Write(handoff.Probe()) // If this fails, so does the read.
	result := running
	_, err = pump(nc, nil, func(p []byte) (int, error) {
		if len(p) > 0 && p[0] == handoff.BrokerDown {
			result = down
			return 0, io.EOF
		}
		n, err := eachFrame(p, func(cmd *remoting.Command, _ []byte) { result = roleIn(cmd.Body) })
		if n > 0 {
			return n, io.EOF
		}
		return 0, err
	})
	if !errors.Is(err, io.EOF) {
		return silent
	}
	return result
}

func roleIn(haStatus []byte) health {
	var role struct{ Master bool }
	switch {
	case json.Unmarshal(haStatus, &role) != nil:
		return running
	case role.Master:
		return master
	}
	return follower
}
