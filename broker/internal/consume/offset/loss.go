package offset

import (
	"math"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/store/state"
)

// A master that lacks acknowledged messages gives their offsets to new ones. A consumer that has
// received the lost ones would skip as many of the new ones, as after a deletion (former.go).
//
// So the master's first record has a note for each group and queue, whose range is all that lies beyond the
// queue's end. A pull in that range is sent to the group's offset, or to that end if the offset is beyond
// it too. While a revived site is alone, members of the group can still arrive from the other site, so the
// note stays until then.
//
// An offset in the range cannot stem from the lost messages in two cases, and the range then begins after it:
//
//   - A master has served the messages up to it since the loss. Followers pass on the pulls of a queue
//     that has a note, so whatever else a reading has of that range is from the lost log.
//   - A tool has set it.

// reconnectTime is how long after a change of the master a running consumer may still be unknown to it.
const reconnectTime = 2 * time.Minute

func isOfLoss(r note.Range) bool { return r.Low > 0 && r.High == math.MaxInt64 }

// lossOf returns the range of a queue's offsets that may stem from lost messages.
func (s *Service) lossOf(k Key) (doubtful note.Range, ok bool) {
	doubtful, _ = formerRanges.Get(s.Tables, k)
	return doubtful, isOfLoss(doubtful)
}

// doubtAfter returns the change by which only the offsets after one may stem from lost messages.
func doubtAfter(k Key, offset int64) state.Change {
	return formerRanges.Put(k, note.Range{Low: offset + 1, High: math.MaxInt64})
}

// noteLoss leaves the notes of a master that may lack messages which consumers have received.
func (s *Service) noteLoss(t *journal.Term) {
	var notes journal.Records
	for o := range s.Tables.Offsets() {
		k := Key{Group: o.Group, Topic: o.Topic, QueueID: o.QueueID}
		if _, cursor := s.Leased(k); cursor >= 0 || strings.HasSuffix(k.Group, broadcastSuffix) || s.MayBeOutdated(k) {
			continue // The broker has the position of a group that pops.
		}
		_, end := s.Bounds(k.Topic, k.QueueID)
		notes.Add(doubtAfter(k, end))
		s.cutReading(k, end)
	}
	if err := notes.Propose(t.ProposeBody, nil); err != nil {
		s.Log.Warn("running consumers may skip new messages after the loss; restart them", zap.Error(err))
	}
}

// cutReadingsOfLosses is for a new master. It may have served the lost messages before its log was truncated.
func (s *Service) cutReadingsOfLosses() {
	for k := range formerRanges.Keys(s.Tables) {
		if doubtful, ok := s.lossOf(k); ok {
			s.cutReading(k, doubtful.Low-1)
		}
	}
}

// cutReading forgets what this replica has served of a queue from an offset on.
func (s *Service) cutReading(k Key, end int64) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	if r := s.readings.get(k); r != nil {
		r.first = min(r.first, end)
		r.end = min(r.end, end)
		r.next = min(r.next, end)
	}
}

// mayBeOfLostLog reports whether a follower may have served the end of a reading before a loss.
func (s *Service) mayBeOfLostLog(r Served) bool {
	doubtful, ok := s.lossOf(r.Key)
	return ok && r.End >= doubtful.Low
}

// followCommit moves the note of a loss beyond a commit of messages that this master has served.
func (s *Service) followCommit(records *journal.Records, k Key, offset int64) {
	if doubtful, ok := s.lossOf(k); ok && doubtful.Low <= offset && offset <= s.readingOf(k).end {
		records.Add(doubtAfter(k, offset))
	}
}

// followTool moves the note of a loss beyond a commit that no running consumer can have sent.
//
// Consumers do not wait for the answers to their commits, and make themselves known with heartbeats. Either
// alone is too little: a commit reaches a new master before the first heartbeat does.
func (s *Service) followTool(call *brokerapi.Call, k Key, offset int64) {
	doubtful, ok := s.lossOf(k)
	term := s.Journal.Accepting()
	if !ok || term == nil || call.Oneway || s.Members == nil {
		return
	}
	s.mu.Lock()
	knowsAllConsumers := s.Clock.Now().Sub(s.termBegan) >= reconnectTime
	s.mu.Unlock()
	_, end := s.Bounds(k.Topic, k.QueueID)
	isOfNewMessage := doubtful.Low <= offset && offset <= end
	if isOfNewMessage && knowsAllConsumers && !s.Members.MayHaveMembers(k.Group) {
		_ = term.Propose(nil, doubtAfter(k, offset)) // After a failure, the group repeats messages.
	}
}
