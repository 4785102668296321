package member

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// savedRole is the content of brokerIdentity-role: the last role in which this broker was not the
// master. A master cannot shrink its SyncStateSet without the controllers, so in their absence it
// confirms nothing until a restarted member follows it again. The member does so from this file.
//
// The file may be stale. That is safe because a deposed master needs the acknowledgement of its
// successor to confirm anything, and a broker durably removes the file before it reports for an
// election or becomes master.
type savedRole struct {
	// ID and Addr identify the broker, so that a copy of its store cannot acknowledge in its name.
	ID   int64
	Addr string
	Role Role
}

// saveRole brings brokerIdentity-role up to date with the newest role. A follower writes the file.
// A master removes it, and so does a replica whose group awaits an election.
func (m *Member) saveRole() error {
	role := m.known()
	if role.Epoch == 0 { // No role is known yet.
		return nil
	}
	if follows := role.Master != m.ID() && role.Master != 0; follows {
		m.promotionBlocked.Store(false)
		return m.saveCache(&m.roleFile, savedRole{ID: m.ID(), Addr: m.cfg.Addr, Role: role})
	}
	return m.removeRoleFile(role)
}

// removeRoleFile durably removes brokerIdentity-role, once for each epoch. The promotion of this
// broker and its report for an election both wait for that.
func (m *Member) removeRoleFile(role Role) error {
	if m.clearedEpoch.Load() == role.Epoch {
		return nil
	}
	m.roleFile.content = ""
	err := m.files.fs.Remove(m.roleFile.path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = m.files.fs.SyncDir(filepath.Dir(m.roleFile.path))
	}
	m.promotionBlocked.Store(err != nil) // The heartbeats then call this broker unhealthy.
	if err != nil {
		return err
	}
	m.clearedEpoch.Store(role.Epoch)
	m.news.Send() // mayAssume now lets the role of master pass.
	if awaitsElection := role.Master == 0; awaitsElection {
		m.Look() // The report can now be sent.
	}
	return nil
}

// mayAssume reports whether the replica may be told the role. The role of master waits until
// saveRole has removed brokerIdentity-role, or a restart could make this broker follow and
// acknowledge the master that it has replaced.
func (m *Member) mayAssume(r Role) bool {
	return r.Master == 0 || r.Master != m.ID() || m.clearedEpoch.Load() == r.Epoch
}

// loadRole returns the saved role if this broker may resume it, and otherwise the zero Role. Only
// an intact follower in the SyncStateSet may, and only if its master waits for the whole set. The
// argument at savedRole does not hold for a master that confirms with fewer copies.
func (m *Member) loadRole() Role {
	var saved savedRole
	if !m.loadCache(&m.roleFile, &saved) || saved.ID != m.ID() || saved.Addr != m.cfg.Addr {
		return Role{}
	}
	r := saved.Role
	role, err := newRole(r.Epoch, r.SetEpoch, r.Master, r.MasterAddr, r.SyncStateSet)
	isFollowerInSet := r.Master != m.ID() && !m.cfg.Learner && slices.Contains(r.SyncStateSet, m.ID())
	masterAwaitsWholeSet := r.Rule.Copies <= 0
	if err != nil || m.isTorn() || !isFollowerInSet || !masterAwaitsWholeSet {
		return Role{}
	}
	role.Rule = r.Rule
	role.LossEpoch = r.LossEpoch
	role.UncleanEpoch = r.UncleanEpoch
	if !r.Rule.IsZero() {
		// This tells the master that the role comes from a disk, which may be an old copy. The master
		// then has all other members prove again that its epoch goes on.
		role.SetEpoch = 0
	}
	return role
}

// reattach resumes the saved role while no controller leads, if its master is still in that epoch.
func (m *Member) reattach(ctx context.Context) {
	role := m.resumable
	hasSavedRole := role.Master != 0
	if !hasSavedRole || m.known().Epoch != 0 { // A role that is known already is never replaced.
		return
	}
	if isOutdated := role.Epoch < m.replica.Vitals().Epoch; isOutdated {
		return
	}
	r, err := m.quorum.ask(ctx, role.MasterAddr, code.GetBrokerEpochCache, nil, nil)
	var master body.EpochEntryCache
	if err != nil || r.Err() != nil || fastjson.Unmarshal(r.Body, &master) != nil {
		return
	}
	epochs := master.EpochList
	if master.BrokerID != 0 || len(epochs) == 0 || epochs[len(epochs)-1].Epoch != role.Epoch {
		return
	}
	m.log.Warn("no controller leads; following the last known master",
		zap.Int64("master", role.Master), zap.String("address", role.MasterAddr), zap.Int32("epoch", role.Epoch))
	m.offer(role)
}
