package backlog

// A consumer group is failing if over nine in ten of its messages fail. Each message counts once, whatever its
// retries do. The measure is a score and not a rate, so that it also serves a topic with few messages, and lasts
// while the failed messages wait for their next attempt.
const (
	// A message that fails adds 1 to the score, and one that succeeds takes successWeight away.
	successWeight = 9
	// A streak begins at failingScore and ends at 0. Because of maxScore, four successes end any streak.
	failingScore, maxScore = 10, 30
	// failingMs is how long a streak must last. The first two retries of a short outage take 40 s.
	failingMs = 120_000
	// forgetMs after its last failure, a group that has nothing left to do begins anew.
	forgetMs = 600_000
	// settleMs covers the time after which a follower reports the messages that a filter has rejected there.
	settleMs = 2000
)

// outcomes counts what has become of a group's messages.
type outcomes struct {
	// failed and rejected count messages that the group's offsets pass, although they have not succeeded. The
	// latter are those that a filter has excluded.
	failed, rejected int64
	// first counts the messages that had not failed before. Those of an ordered pop stay in their queue, and so
	// are not among failed.
	first int64
	// liteAcks counts the acknowledged messages of lite topics, also those that have become dead letters.
	liteAcks int64
}

// since returns the growth of the counters, which the deletion of a topic can lower.
func (o outcomes) since(old outcomes) outcomes {
	return outcomes{
		failed: max(o.failed-old.failed, 0), rejected: max(o.rejected-old.rejected, 0),
		first: max(o.first-old.first, 0), liteAcks: max(o.liteAcks-old.liteAcks, 0),
	}
}

// unpassed counts messages whose outcome is known, while they are still lag.
type unpassed int64

// deduct adds some messages, and returns how many others the offsets have passed. left is the present lag.
func (u *unpassed) deduct(added, passed, left int64) (others int64) {
	known := int64(*u) + added
	*u = unpassed(min(max(known-passed, 0), left))
	return max(passed-known, 0)
}

// unsettled holds messages that seem to have succeeded, but that a follower may still report as rejected.
type unsettled struct{ messages, sinceMs int64 }

// settle takes the number of messages that seem to have succeeded now, including those that it holds. It returns
// how many of them have seemed so for settleMs, and holds the rest.
func (u *unsettled) settle(nowMs, seeming int64) (succeeded int64) {
	if u.messages == 0 || nowMs-u.sinceMs >= settleMs {
		succeeded = min(u.messages, seeming)
		u.sinceMs = nowMs
	}
	u.messages = seeming - succeeded
	return succeeded
}

// streak describes the recent failures of a group.
type streak struct {
	score, messages int64
	began           bool
	sinceMs, lastMs int64
}

// add takes what has happened since the last sample. hasWork means that the group has lag or waiting retries.
func (s *streak) add(nowMs int64, o outcomes, succeeded int64, hasWork bool) {
	s.score = min(s.score+o.first-successWeight*succeeded, maxScore)
	s.messages += o.first
	if o.failed > 0 {
		s.lastMs = nowMs
	}
	isOver := !hasWork && nowMs-s.lastMs > forgetMs
	if s.score <= 0 || isOver {
		*s = streak{}
	} else if s.score >= failingScore && !s.began {
		s.began = true
		s.sinceMs = nowMs
	}
}

// failing returns the number of failed messages of a streak that has lasted, or else 0.
func (s *streak) failing(nowMs int64) int64 {
	if !s.began || nowMs-s.sinceMs < failingMs {
		return 0
	}
	return s.messages
}

// Failing returns adminext.Backlog.Failing by group as of the last sample, for the groups in which it is not 0.
func (s *Service) Failing() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[string]int64{}
	for name, g := range s.streaks {
		if n := g.streak.failing(s.surveyed.Sub(s.epoch).Milliseconds()); n > 0 {
			counts[name] = n
		}
	}
	return counts
}
