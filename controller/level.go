package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

// A quorum rises to format.Oldest as soon as it has a leader, because no older controller takes part in
// it. It reaches format.Current when it is new, or when the operator finishes an upgrade (upgrade.go).
//
// A group rises by itself to reportsLevel once all of its replicas support that, which Apache's brokers
// do not. It goes higher with its quorum, or when its first master brings the level (tally.firstLevel).
// No group is ever above its quorum. The stores rise to format.Oldest by themselves, so a group serves
// although an absent replica keeps its record below that. Level 1 is stored as zero, which the encoding omits.

// reportsLevel is the level from which a group elects by reports. The state machine raises groups to it,
// so another value would change the replay of old raft logs, and split a quorum of two releases.
const reportsLevel = format.Level3

// checkCodeLevel precedes the level with which a new broker ends its check code. Controllers of
// level 1 keep check codes verbatim, so the founder's level is known under them too.
const checkCodeLevel = ";level="

func (q *Quorum) level() format.Level { return max(q.Level, format.Level1) }

func (g *Group) level() format.Level { return max(g.Level, format.Level1) }

// foundedLevel returns the level of the broker that founded the group.
func (g *Group) foundedLevel() format.Level {
	if g.FoundedLevel != 0 {
		return g.FoundedLevel
	}
	founder := g.Replicas[1]
	if ids := g.present(); len(ids) == 1 && g.Replicas[ids[0]].Level >= reportsLevel {
		founder = g.Replicas[ids[0]] // It has reclaimed another id than 1.
	}
	_, text, _ := strings.Cut(founder.CheckCode, checkCodeLevel)
	level, _ := format.Parse(text)
	return max(level, format.Level1)
}

// raiseLevel lifts an unpublished group to the level that all replicas support, up to a limit that
// the quorum must have reached.
func (g *Group) raiseLevel(limit format.Level) {
	if limit < format.Level2 {
		return
	}
	g.FoundedLevel = g.foundedLevel() // Replica 1 may be removed later.
	common := limit
	for _, r := range g.Replicas {
		common = min(common, r.level())
	}
	before := g.election()
	g.Level = max(g.Level, common)
	if g.election() != before {
		g.adoptRule()
	}
}

// firstLevel returns the level that a master brings to a group of which the controllers know no
// history, or 0. An empty log begins a new group. Any other log keeps the level of its store, so
// controllers that have lost their disks neither finish an upgrade nor undo one.
func (t *tally) firstLevel(master int64) format.Level {
	switch report := t.reports[master]; {
	case t.g.hasHistory():
		return 0
	case report.Log.End == 0:
		return format.Current
	default:
		return report.Level
	}
}

// admit refuses a broker that cannot read the group's log.
func (g *Group) admit(id int64, supported format.Level) *code.Error {
	if supported = max(supported, format.Level1); supported >= g.level() {
		return nil
	}
	return code.New(code.ControllerInvalidRequest,
		"%s is at format level %d and broker %d supports only level %d: upgrade that broker",
		g.Name, g.level(), id, supported)
}

// outdatedReplicas names the replicas that have not registered support for a level.
func (g *Group) outdatedReplicas(level format.Level) (names []string) {
	for _, id := range slices.Sorted(maps.Keys(g.Replicas)) {
		if r := g.Replicas[id]; max(r.level(), format.Level1) < level {
			names = append(names, fmt.Sprintf("replica %d at %s", id, r.Addr))
		}
	}
	return names
}

// awaitsUpgrade says why a group from before reportsLevel elects no master, or returns "". Its election
// by heartbeats could lose messages, and it can leave that only when every replica has registered anew.
// A group with one of Apache's brokers has no better rule to wait for.
func (g *Group) awaitsUpgrade() string {
	if g.level() >= reportsLevel {
		return ""
	}
	for _, r := range g.Replicas {
		if isApaches := !r.Inherits && r.Incarnation == 0 && r.Level == 0; isApaches {
			return ""
		}
	}
	var absent []int64
	for _, id := range slices.Sorted(maps.Keys(g.Replicas)) {
		if g.Replicas[id].Level < format.Oldest {
			absent = append(absent, id)
		}
	}
	if len(absent) == 0 {
		return ""
	}
	remove := cmdline.Build("mqadmin cleanBrokerMetadata -c %s -bn %s -b %d", g.Cluster, g.Name, absent[0])
	return fmt.Sprintf("the upgrade waits for %s: start each with this release, or remove one that is lost, as by %s",
		g.describe(absent), remove)
}

// raiseQuorum records that every controller supports a level. Each group follows as far as its
// replicas have registered support.
type raiseQuorum struct{ Level format.Level }

func (c *raiseQuorum) apply(s *State) Result {
	s.quorum.Level = max(s.quorum.Level, c.Level)
	for _, g := range s.groups {
		g = g.clone()
		g.raiseLevel(c.Level)
		s.publish(g)
	}
	return Result{}
}
