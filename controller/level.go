package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

// Format levels rise in two steps. The quorum rises when every controller supports the next level.
// Until then, commands and state have no field of that level, since an older controller would drop
// it and diverge. After that, brokers register their levels, and a group rises to the lowest level
// among its replicas. Level 1 is stored as zero, which the encoding omits.
//
// Those steps end at format.Automatic. A higher level is reached in three ways: a new quorum starts
// at it, the operator finishes an upgrade (upgrade.go), or a group's first master brings it
// (tally.firstLevel). No group is ever above its quorum.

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
	if ids := g.present(); len(ids) == 1 && g.Replicas[ids[0]].Level >= format.Level3 {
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

// atLevel returns c without the fields that a quorum of the given level must not log.
func atLevel(c Command, quorum format.Level) Command {
	switch c := c.(type) {
	case *ApplyID:
		old := *c
		if quorum < format.Level2 {
			old.Level = 0
		}
		return &old
	case *Register:
		old := *c
		if quorum < format.Level6 {
			old.Pod = pod.Pod{}
		}
		if quorum < format.Level3 {
			old.Store = 0
			old.Group = 0
			old.Copies = 0
		}
		if quorum < format.Level2 {
			old.Level = 0
			old.Placement = Placement{}
		}
		return &old
	case *promotion:
		old := *c
		if quorum < format.Level4 {
			old.Level = 0
		}
		return &old
	}
	return c
}
