package controller

import (
	"fmt"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// The leader checks a request to finish an upgrade before it proposes anything. The state machine
// cannot refuse it instead, because the entry alone stops every controller of an earlier release.

// maxNamed bounds the processes that a refusal names.
const maxNamed = 20

// upgradeRequest asks to raise the quorum and all of its groups to a level.
type upgradeRequest struct {
	level     format.Level
	checkOnly bool
	done      func(error) // It is called once, and must not block.
}

// finishUpgrade serves FINISH_UPGRADE.
func (s *Server) finishUpgrade(r *remoting.Request) error {
	var u adminext.Upgrade
	if err := fastjson.Unmarshal(r.Body, &u); err != nil {
		return code.New(code.InvalidParameter, "upgrade: %v", err)
	}
	level, err := u.Target()
	if err != nil {
		return code.New(code.InvalidParameter, "upgrade: %v", err)
	}
	w := s.park(r)
	done := func(err error) {
		if err != nil {
			w.refused(err, nil)
			return
		}
		w.ok(nil, nil)
	}
	if !s.node.post(func() { s.node.queueUpgrade(upgradeRequest{level, u.CheckOnly, done}) }) {
		done(errBusy)
	}
	return nil
}

func (n *node) queueUpgrade(u upgradeRequest) {
	switch {
	case !n.leading:
		u.done(errNotLeader)
	case len(n.upgrades) >= n.Pending:
		u.done(errBusy)
	default:
		n.upgrades = append(n.upgrades, u)
		n.decideUpgrades()
	}
}

// decideUpgrades serves the waiting requests once the whole log is applied, because a pending entry
// could add a controller or register a replica of an earlier release.
func (n *node) decideUpgrades() {
	for len(n.upgrades) > 0 && n.appliedAll() {
		u := n.upgrades[0]
		n.upgrades = n.upgrades[1:]
		if err := n.checkUpgrade(u.level); err != nil || u.checkOnly {
			u.done(err)
		} else {
			n.proposeLevel(u.level, u.done)
		}
	}
}

// checkUpgrade returns an error that names the processes which are not known to support a level. A
// silent controller is among them, since it may return with any binary.
func (n *node) checkUpgrade(level format.Level) error {
	names := n.nameMembers(func(m Member) bool {
		id := raftID(m.ID)
		return n.state.quorum.level() < level && id != n.id && n.active[id].levels.Max < level
	})
	for _, group := range n.state.Names() {
		for _, replica := range n.state.Group(group).outdatedReplicas(level) {
			names = append(names, replica+" of "+group)
		}
	}
	if len(names) == 0 {
		return nil
	}
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprint("and ", more, " more"))
	}
	return code.New(code.ControllerInvalidRequest,
		"for format level %d, upgrade and start, or remove, %s", level, strings.Join(names, ", "))
}
