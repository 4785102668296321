package adminext

import (
	"strconv"

	"github.com/castor-mq/castor/internal/format"
)

// Upgrade is the body of FINISH_UPGRADE, which a controller leader or a master without controllers
// serves.
type Upgrade struct {
	// Level is the format level to rise to.
	Level int32 `json:"level"`
	// CheckOnly asks whether the request would be refused, and changes nothing.
	CheckOnly bool `json:"checkOnly"`
}

// Target returns Level, or an error if this binary does not support it.
func (u Upgrade) Target() (format.Level, error) {
	level, err := format.Parse(strconv.Itoa(int(u.Level)))
	if err != nil {
		return 0, err
	}
	return level, level.Check()
}

// Keys of a broker's runtime table.
const (
	// MaxLevelKey holds the highest format level that the broker supports.
	MaxLevelKey = "maxFormatLevel"
	// UnfinishedKey is "true" while the broker's group is below that level.
	UnfinishedKey = "upgradeUnfinished"
	// HeartbeatElectionKey names the servers of Apache RocketMQ for whose sake the broker's group elects its
	// master by heartbeats, as that product does. It is missing if there are none.
	HeartbeatElectionKey = "heartbeatElection"
)

// CheckLevel returns an error that wraps format.ErrOldPeer if the named broker is Castor's, and serves
// below format.Oldest.
func (s *BrokerStatus) CheckLevel(name string) error {
	if !s.IsCastor {
		return nil
	}
	return format.Level(s.FormatLevel.V).CheckPeer(name)
}
