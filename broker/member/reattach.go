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

// saveRole brings brokerIdentity-role up to date with the newest role.
func (m *Member) saveRole() error {
	role := m.known()
	switch {
	case role.Epoch == 0:
		return nil
	case role.Master != m.ID() && role.Master != 0:
		m.promotionBlocked.Store(false)
		return m.saveCache(&m.roleFile, savedRole{m.ID(), m.cfg.Addr, role})
	case m.clearedEpoch.Load() == role.Epoch:
		return nil
	}
	m.roleFile.content = ""
	err := m.files.fs.Remove(m.roleFile.path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = m.files.fs.SyncDir(filepath.Dir(m.roleFile.path))
	}
	m.promotionBlocked.Store(err != nil)
	if err == nil {
		m.clearedEpoch.Store(role.Epoch)
		m.news.Send()
		if role.Master == 0 && m.cfg.Election != nil {
			m.Look() // A report waits for this.
		}
	}
	return err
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
	if err != nil || m.isTorn() || m.cfg.Learner || r.Rule.Copies > 0 ||
		r.Master == m.ID() || !slices.Contains(r.SyncStateSet, m.ID()) {
		return Role{}
	}
	role.Rule = r.Rule
	role.LossEpoch = r.LossEpoch
	if !r.Rule.IsZero() {
		role.SetEpoch = 0 // The master must know that the controllers have not confirmed this role.
	}
	return role
}

// reattach resumes the saved role while no controller leads, if its master is still in that epoch.
func (m *Member) reattach(ctx context.Context) {
	role := m.resumable
	if role.Master == 0 || m.known().Epoch != 0 || role.Epoch < m.replica.Vitals().Epoch {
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
