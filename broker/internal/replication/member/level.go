package member

import (
	"cmp"
	"context"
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
	fieldReplicas     = "replicas"
)

// groupLevels is the controllers' latest report on the format levels of the group. Apache's controllers
// state none, which counts as a group of level 1 and a quorum of 0.
type groupLevels struct {
	group, founded, quorum format.Level
	outdated               string // Names the servers that keep the group from elections by reports.
}

// FoundedLevel returns the format level of the broker that founded the group. It is 0 until one of
// Castor's controllers has answered, and is set before the role of that answer is told.
func (m *Member) FoundedLevel() format.Level { return m.levels.Load().founded }

// ElectsByReports reports whether the controllers are known to elect by the rule of package election.
func (m *Member) ElectsByReports() bool { return m.levels.Load().group >= format.Level3 }

// KnowsDiskMajority reports whether the controllers and all replicas know election.Rule.DiskMajority.
func (m *Member) KnowsDiskMajority() bool { return m.levels.Load().group >= format.Level8 }

// ElectsByHeartbeats names the servers of Apache RocketMQ for whose sake the group has that product's
// election. It returns "" if there are none.
func (m *Member) ElectsByHeartbeats() string { return m.levels.Load().outdated }

// refuseOldControllers ends Run if an answer to CONTROLLER_GET_REPLICA_INFO comes from Castor's
// controllers, and they are below format.Oldest. It returns that error.
func (m *Member) refuseOldControllers(r *remoting.Reply) error {
	if _, isCastor := r.Ext(fieldReplicas); !isCastor {
		return nil
	}
	err := levelField(r, fieldQuorumLevel).CheckPeer("the controller at " + m.quorum.current())
	if err != nil {
		m.work.Go("controllers", func(context.Context) error { return err })
	}
	return err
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

// saveLevel has the store record the group's level.
func (m *Member) saveLevel() error { return m.cfg.RaiseLevel(m.levels.Load().group) }

// levelField returns 0 if the field is missing or malformed.
func levelField(r *remoting.Reply, name string) format.Level {
	text, _ := r.Ext(name)
	level, _ := format.Parse(text)
	return level
}

// supported returns the highest format level that this broker can take part in.
func (m *Member) supported() format.Level { return cmp.Or(m.levelLimit, format.Current) }

// withLevel adds the supported level to a request.
func (m *Member) withLevel(h header.Appender) header.Appender {
	return rocketmq.WithFields(h, fieldLevel, strconv.Itoa(int(m.supported())))
}
