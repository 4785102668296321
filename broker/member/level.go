package member

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// Ext fields that carry format levels. Package controller describes them.
const (
	fieldLevel        = "formatLevel"
	fieldFoundedLevel = "foundedLevel"
	fieldQuorumLevel  = "quorumLevel"
	fieldOutdated     = "outdated"
)

// groupLevels is the controllers' latest report on the format levels of the group.
type groupLevels struct {
	group, founded, quorum format.Level
	outdated               string // Names the processes that keep the group from rising.
}

// Level returns the format level that this broker may write: the group's level, once the store has
// recorded it. It never falls, and it is 0 until the controllers have answered.
func (m *Member) Level() format.Level { return format.Level(m.level.Load()) }

// FoundedLevel returns the format level of the broker that founded the group. It is 0 until a
// controller of level 2 or later has answered, and is set before the role of that answer is told.
func (m *Member) FoundedLevel() format.Level { return m.levels.Load().founded }

// RequireLevel returns nil, at the cost of one atomic load, if data of the given level may be
// written. Otherwise its error wraps format.ErrTooLow and names the processes to upgrade.
func (m *Member) RequireLevel(need format.Level) error {
	have := max(m.Level(), format.Level1)
	if need <= have {
		return nil
	}
	var reason string
	switch known := m.levels.Load(); {
	case known.group == 0:
		reason = "the controllers have not answered yet"
	case known.group >= need:
		reason = "this broker has not recorded the new level on its disk yet"
	case need > format.Automatic:
		return fmt.Errorf("%w: level %d is needed: %w", format.ErrTooLow, need, format.ErrUnfinished)
	case known.outdated == "":
		reason = "the controllers have not raised it yet"
	default:
		reason = "upgrade and start, or remove, " + known.outdated
	}
	return fmt.Errorf("%w: level %d is needed to store this feature's data, and broker group %s is at level %d: %s",
		format.ErrTooLow, need, m.cfg.Name, have, reason)
}

// noteLevels takes the levels from an answer to CONTROLLER_GET_REPLICA_INFO.
func (m *Member) noteLevels(r *remoting.Reply) {
	outdated, _ := r.Ext(fieldOutdated)
	next := groupLevels{
		group: levelField(r, fieldLevel), founded: levelField(r, fieldFoundedLevel),
		quorum: levelField(r, fieldQuorumLevel), outdated: strings.Clone(outdated),
	}
	if next.group == 0 {
		next.group = format.Level1
		next.outdated = "the controller at " + m.quorum.current()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.levels.Load()
	next.group = max(next.group, old.group)
	next.founded = cmp.Or(next.founded, old.founded)
	if next != *old {
		m.levels.Store(&next)
		m.unsaved.Send()
	}
}

// saveLevel has the store record the group's level and then publishes it.
func (m *Member) saveLevel() error {
	level := m.levels.Load().group
	if level <= m.Level() {
		return nil
	}
	if m.cfg.RaiseLevel != nil {
		if err := m.cfg.RaiseLevel(level); err != nil {
			return err
		}
	}
	m.level.Store(uint32(level))
	return nil
}

// levelUnrecorded reports whether the broker must register again because the quorum was at too low
// a level to record the broker's level or pod at the last registration.
func (m *Member) levelUnrecorded() bool {
	quorum := m.levels.Load().quorum
	lacksPod := m.cfg.Pod.Name != "" && !m.podRecorded && quorum >= format.Level6
	return lacksPod || max(m.recordedLevel, format.Level1) < min(quorum, m.supported())
}

// levelField returns 0 if the field is missing or malformed.
func levelField(r *remoting.Reply, name string) format.Level {
	text, _ := r.Ext(name)
	level, _ := format.Parse(text)
	return level
}

// supported returns the highest format level that this broker can take part in.
func (m *Member) supported() format.Level {
	if m.cfg.Election == nil {
		return format.Level2
	}
	return cmp.Or(m.levelLimit, format.Current)
}

// withLevel adds the supported level to a request.
func (m *Member) withLevel(h header.Appender) header.Appender {
	return rocketmq.WithFields(h, fieldLevel, strconv.Itoa(int(m.supported())))
}
