package clustercmd

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// maxBusyQueues bounds the queues to which requests are in flight.
const maxBusyQueues = 64

var errInterrupted = errors.New("interrupted")

// window holds the messages of the lines that were read together, until they are sent.
//
// Different queues get their messages at the same time. A queue gets them in batches, and each
// batch only after the one before is acknowledged. So no failure lets a message overtake another of
// its queue.
type window struct {
	client *adminclient.Client
	shares []*share
	// rerouted is the queue of the messages that the broker puts into queues of its own choice.
	rerouted *adminclient.Queue

	// These two last for the whole run.

	// batchLimits has the longest batch for each queue that has refused a longer one.
	batchLimits map[*adminclient.Queue]int
	// throttled is set once a quota has refused a send. Queues then take turns, so that none
	// starves.
	throttled bool
}

// share is the part of a window that goes to one queue.
type share struct {
	queue    *adminclient.Queue
	messages []adminclient.Outgoing
	lines    []uint // It has the number of each message's line.
	limit    int    // It bounds a batch.

	// The first messages are stored, the next are in doubt, and the others are not stored.
	stored, doubtful int
	err              error // It says why the first one that is not known to be stored has failed.
	// repeated has the stored lines that an earlier attempt may have stored too.
	repeated []uint
}

// isRerouted reports whether a message goes to a queue that may also get messages of other shares.
func isRerouted(m *adminclient.Outgoing) bool {
	return slices.ContainsFunc([]string{rocketmq.PropPriority, rocketmq.PropLiteTopic, message.PropMultiDispatch},
		func(name string) bool { return m.Properties[name] != "" })
}

// takes reports whether a message keeps its order if it is sent with those of the window.
func (w *window) takes(q *adminclient.Queue, m *adminclient.Outgoing) bool {
	return w.rerouted == nil || w.rerouted == q || !isRerouted(m)
}

func (w *window) add(q *adminclient.Queue, m *adminclient.Outgoing, line uint) {
	i := slices.IndexFunc(w.shares, func(s *share) bool { return s.queue == q })
	if i < 0 {
		i = len(w.shares)
		limit, isLimited := w.batchLimits[q]
		if !isLimited {
			limit = maxWindowLines
		}
		w.shares = append(w.shares, &share{queue: q, limit: limit})
	}
	s := w.shares[i]
	s.messages = append(s.messages, *m)
	s.lines = append(s.lines, line)
	if isRerouted(m) {
		w.rerouted = q
	}
}

// send empties the window, and returns its shares with their outcomes. A share that fails does not
// stop the others, so all lines before the first failed one are stored.
func (w *window) send(ctx context.Context) []*share {
	shares := w.shares
	w.shares = nil
	w.rerouted = nil
	if !w.throttled {
		var senders sync.WaitGroup
		busy := make(chan struct{}, maxBusyQueues)
		for _, s := range shares {
			busy <- struct{}{}
			senders.Go(func() {
				s.send(ctx, w.client, false)
				<-busy
			})
		}
		senders.Wait()
	}
	for _, s := range shares {
		if s.err == nil && s.stored < len(s.messages) {
			w.throttled = true
			s.send(ctx, w.client, true)
		}
		w.batchLimits[s.queue] = s.limit
	}
	return shares
}

// send stores the remaining messages until one fails. Unless it is the only sender, a quota's
// refusal ends it too, but without an error.
func (s *share) send(ctx context.Context, client *adminclient.Client, isAlone bool) {
	for s.stored < len(s.messages) && s.err == nil {
		if ctx.Err() != nil {
			s.err = errInterrupted
			return
		}
		batch := s.messages[s.stored:min(s.stored+s.limit, len(s.messages))]
		batch = batch[:adminclient.BatchLength(s.queue.Topic, batch)]
		var mayRepeat bool
		var err error
		if len(batch) > 1 {
			mayRepeat, err = client.DeliverAll(ctx, s.queue, batch, false)
		} else {
			err = adminclient.SendCompressing(batch[0], func(m adminclient.Outgoing) (err error) {
				mayRepeat, err = client.DeliverAll(ctx, s.queue, []adminclient.Outgoing{m}, isAlone)
				return err
			})
		}
		if mayRepeat {
			s.repeated = append(s.repeated, s.lines[s.stored:][:len(batch)]...)
		}
		switch _, inDoubt := errors.AsType[adminclient.DoubtError](err); {
		case err == nil:
			s.stored += len(batch)
		case inDoubt:
			s.doubtful = len(batch)
			s.err = err
		case adminclient.IsOverQuota(err) && !isAlone:
			return
		case len(batch) > 1: // A shorter batch may fit, and a single message shows which line is at fault.
			s.limit = len(batch) / 2
		default:
			s.err = err
		}
	}
}
