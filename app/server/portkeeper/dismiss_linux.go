package portkeeper

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// endNotice is how long before its end a keeper dismisses its clients. A client whose route names a
// load balancer never leaves by itself.
const endNotice = 3 * time.Second

// dismissal is the state of a frameRelay whose client must connect again; see handoff.DismissWait.
type dismissal int

const (
	staying   dismissal = iota
	dismissed           // Requests are turned away if the client can bear that.
	due                 // The relay also ends as soon as no request is outstanding.
)

// end dismisses the clients, and stops the keeper after the notice.
func (k *keeper) end(notice time.Duration) {
	k.dismiss()
	time.AfterFunc(notice, k.stop)
}

// awaitDismissal dismisses the client when ending is closed, and then ends the relay if the client
// is quiet. A client that connects later has found no other way, and stays until the keeper stops.
func (r *frameRelay) awaitDismissal(ctx context.Context, ending <-chan struct{}) {
	select {
	case <-ending:
		return
	default:
	}
	select {
	case <-ctx.Done():
		return
	case <-ending:
	}
	_ = write(r.client, r.beginDismissal()) // If this fails, so does the next read.
	for wait := handoff.DismissWait; clock.Pause(ctx, wait); wait = handoff.DismissQuiet {
		r.mu.Lock()
		r.dismissal = due
		quiet := time.Since(r.lastRequest) >= handoff.DismissQuiet
		r.mu.Unlock()
		if quiet {
			r.endIfDue()
		}
	}
}

// beginDismissal returns the answers to the held polls, whose real answers will be dropped.
func (r *frameRelay) beginDismissal() (answers []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dismissal = dismissed
	for opaque, req := range r.outstanding {
		if req.poll == nil {
			continue
		}
		_, _ = eachFrame(req.poll, func(cmd *remoting.Command, _ []byte) { answers, _ = turnAway(answers, cmd) })
		buffered.Add(-int64(len(req.poll)))
		r.outstanding[opaque] = request{replayed: true}
	}
	return answers
}

// noteRequests records that the client is active, and reports whether it is dismissed.
func (r *frameRelay) noteRequests() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastRequest = time.Now()
	return r.dismissal != staying
}

// endIfDue interrupts the reading of requests if the dismissal is due and all of them are answered.
func (r *frameRelay) endIfDue() {
	r.mu.Lock()
	isDue := r.dismissal == due
	r.mu.Unlock()
	if isDue && r.drained() {
		_ = r.client.SetReadDeadline(time.Now())
	}
}

// turnAway appends the refusal of a dismissed client's request. It returns false for a request that
// must be served, because the client would take a refusal for a failure.
func turnAway(out []byte, cmd *remoting.Command) ([]byte, bool) {
	rc := code.ServiceNotAvailable
	switch {
	case cmd.IsResponse() || cmd.IsOneway():
		return out, false
	case cmd.Language == code.Java && cmd.Version > code.V5_3_1:
		rc = code.GoAway
	case !isLongPoll(cmd):
		return out, false
	}
	reply := remoting.Command{Code: int32(rc), Opaque: cmd.Opaque, Flag: responseFlag, Enc: header.JSON,
		Remark: []byte(handoff.DismissRemark)}
	return remoting.AppendCommand(out, &reply, nil, nil), true
}
