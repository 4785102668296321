package verdict

import (
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

var missing, deadLetters = alertrule.Named(adminext.MessagesMissed), alertrule.Named(adminext.DeadLetters)

// maxBuffered is twice what the clients fetch of a queue ahead of their application, by default. A pull consumer
// that is further ahead of its offset keeps its offsets elsewhere.
const maxBuffered = 2000

// Holds reports whether a lack of space spares what the group is owed: its misses would raise an alert, and it
// has had a consumer within keepMs.
func (g *Group) Holds(keepMs int64) bool { return g.raises(&missing) && g.NowMs-g.UntilMs <= keepMs }

// EachOwed calls f for each queue in which the deletion of a message would raise an alert, with the offset of
// the oldest such message. A group that has had no consumer for keepMs is owed nothing. An implied group has
// no sessions to tell that by, so it is owed nothing of a queue once its next message there has expired. EachOwed
// does not need AgeMs.
func EachOwed(g *Group, keepMs int64, f func(p *kind.Position, from int64)) {
	if !g.Holds(keepMs) {
		return
	}
	for i := range g.Topics {
		t := &g.Topics[i]
		for k := range t.Positions {
			p := &t.Positions[k]
			from := max(p.Owed, p.Popped)
			if p.Started && p.Owed-p.Committed <= maxBuffered { // After a restart, the consumer needs these again.
				from = min(from, max(p.Committed, p.Popped))
			}
			if p.Leased > 0 {
				from = min(from, p.OldestLease)
			}
			hasLeft := p.Unsubscribed && !g.wantsAll(t)
			isForgotten := g.IsImplied && from < p.Min
			isWanted := !hasLeft && !isForgotten
			if from = max(from, p.Min); p.Queue != nil && !p.InTransit && isWanted && from < p.End {
				f(p, from)
			}
		}
	}
	for i := 0; i < len(g.Letters) && g.raises(&deadLetters); i++ {
		f(&g.Letters[i], g.Letters[i].Owed)
	}
}
