package member

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	history "github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// run takes the steps that the machine names.
func (m *Member) run(ctx context.Context) error {
	for ctx.Err() == nil {
		was := m.machine.step
		a := m.take(ctx, was)
		p := m.machine.next(a, m.clk.Now())
		m.report(ctx, was, a, p)
		m.noteRoleless(was, a)
		if errors.Is(a.err, errNoLeader) {
			m.reattach(ctx)
		}
		switch p {
		case retry:
			m.rest(ctx, m.jitter(retryPause), nil)
		case soon:
			m.rest(ctx, m.jitter(retryPause), m.wake)
		case period:
			m.rest(ctx, m.jitter(m.cfg.AskPeriod), m.wake)
		}
		if m.disowned.Swap(false) || m.unknown.Swap(false) || m.registered.Load() && m.wishes != m.currentWishes() {
			m.machine.again()
		}
		if was == ask && p == period && (m.placed != m.placement() || m.promisesMore()) {
			m.machine.again()
		}
	}
	return nil
}

// report logs what an operator may have to act on: the first failure, not those that follow before everything is well again.
func (m *Member) report(ctx context.Context, was step, a answer, p pause) {
	ok := a.err == nil && (a.code == code.Success || a.code == code.ControllerMasterStillExist)
	failed := !ok && p != none
	switch id := zap.Int64("id", m.ID()); {
	case ctx.Err() != nil:
	case ok && was == reclaimID:
		m.log.Warn("the controllers did not know this broker any more; it has kept its id", id)
	case !failed || m.troubled:
	case was == reclaimID && a.err == nil:
		m.log.Error("the controllers do not know this broker any more and refuse to give it its id again. Start the replicas with smaller ids, "+
			"or remove the file to get a new id", id, zap.String("file", m.files.path), zap.Stringer("code", a.code))
	default:
		why := zap.Error(a.err)
		if a.err == nil {
			why = zap.Stringer("code", a.code)
		}
		m.log.Warn("a request to the controllers has failed; retrying",
			zap.Stringer("step", was), id, why, zap.String("remark", a.remark))
	}
	if failed || was == ask && p == period {
		m.troubled = failed
	}
}

// take carries out a step.
func (m *Member) take(ctx context.Context, s step) answer {
	switch s {
	case askID:
		return m.askID(ctx)
	case applyID:
		return m.applyID(ctx)
	case reclaimID: // If the answer is lost, the registration shows what it was.
		return m.apply(ctx, m.newIdentity(m.ID(), max(m.FoundedLevel(), m.store.get().Founded, format.Level1)))
	case register:
		return m.register(ctx)
	case greet:
		_, a := m.request(ctx, code.BrokerHeartbeat, m.heartbeat())
		return a
	case ask:
		return m.askRole(ctx)
	case sendReport:
		return m.sendReport(ctx)
	default:
		h := m.electRequest()
		_, a := m.request(ctx, code.ControllerElectMaster, &h)
		return a
	}
}

// request asks the leader.
func (m *Member) request(ctx context.Context, rc code.Request, h header.Appender) (*remoting.Reply, answer) {
	r, err := m.quorum.call(ctx, rc, m.withLevel(h), nil)
	if err != nil {
		return nil, answer{err: err}
	}
	m.stopIfFenced(r)
	if r.Err() != nil {
		m.log.Debug("refused by the controllers", zap.Stringer("request", rc), zap.Error(r.Err()))
	}
	return r, answer{code: code.Response(r.Code), remark: string(r.Remark)}
}

func (m *Member) askID(ctx context.Context) answer {
	r, a := m.request(ctx, code.ControllerGetNextBrokerID, &header.GetNextBrokerIdRequest{ClusterName: m.cfg.Cluster, BrokerName: m.cfg.Name})
	if a.err != nil || a.code != code.Success {
		return a
	}
	var h header.GetNextBrokerIdResponse
	if a.err = r.Decode(&h); a.err == nil && h.NextBrokerID < 1 {
		a.err = fmt.Errorf("the controllers offer the invalid broker id %d", h.NextBrokerID)
	}
	if a.err == nil {
		m.applied = m.newIdentity(h.NextBrokerID, m.supported())
		a.err = m.files.apply(m.applied)
	}
	return a
}

// newIdentity is an identity with a check code of its own. If the application founds the group, the
// level in the check code becomes its FoundedLevel.
func (m *Member) newIdentity(id int64, level format.Level) identity {
	return identity{m.cfg.Cluster, m.cfg.Name, id, fmt.Sprintf("%s;%d;level=%d", m.cfg.Addr, m.clk.NowMs(), level)}
}

func (m *Member) apply(ctx context.Context, i identity) answer {
	_, a := m.request(ctx, code.ControllerApplyBrokerID, &header.ApplyBrokerIdRequest{ClusterName: i.cluster, BrokerName: i.name,
		AppliedBrokerID: i.id, RegisterCheckCode: i.checkCode})
	return a
}

func (m *Member) applyID(ctx context.Context) answer {
	a := m.apply(ctx, m.applied)
	switch {
	case a.err != nil:
	case a.code == code.ControllerBrokerIDInvalid:
		a.err = m.files.withdraw()
	case a.code == code.Success:
		if m.cfg.Joins != nil {
			m.cfg.Joins(m.applied.id)
		}
		if a.err = m.files.settle(m.applied); a.err == nil {
			m.resign()
			m.id.Store(m.applied.id)
			m.log.Info("broker id assigned", zap.Int64("id", m.applied.id), zap.String("file", m.files.path))
		}
	}
	return a
}

func (m *Member) askRole(ctx context.Context) answer {
	role, group, err := m.present(ctx)
	if c := codeOf(err); c != code.SystemError {
		return answer{code: c}
	} else if err != nil {
		return answer{err: err}
	}
	if m.answered, m.seals = role, group != nil; m.seals {
		known := m.store.get().Known
		return answer{report: role.Master == 0 || known.Group == group.Group && known.Compare(group) > 0}
	}
	forgotten := role.Epoch < m.replica.Vitals().Epoch || role.Epoch == 0 && len(m.listedPeers(ctx)) > 0
	return answer{masterless: role.Master == 0, amnesia: forgotten}
}

// roleRequest is CONTROLLER_GET_REPLICA_INFO with the ids of who asks. The controllers tell no role
// to a store that does not own the broker id.
type roleRequest struct {
	header.GetReplicaInfoRequest
	id    int64
	store uint64
}

// AppendFields implements header.Appender.
func (h *roleRequest) AppendFields(w *header.Writer) {
	h.GetReplicaInfoRequest.AppendFields(w)
	if h.store != 0 {
		w.Int(election.FieldReplica, h.id)
		w.Int(election.FieldStore, int64(h.store))
	}
}

// present asks for the present role and takes note of it. The membership is nil in a group that
// elects by heartbeats.
func (m *Member) present(ctx context.Context) (Role, *election.Membership, error) {
	before, asked := m.known(), m.clk.Now()
	question := &roleRequest{header.GetReplicaInfoRequest{BrokerName: m.cfg.Name}, m.ID(), m.store.get().Store}
	r, err := m.quorum.call(ctx, code.ControllerGetReplicaInfo, m.withLevel(question), nil)
	if err != nil {
		return Role{}, nil, err
	}
	var h header.GetReplicaInfoResponse
	var set body.SyncStateSet
	if err = r.Err(); err == nil {
		err = r.Decode(&h)
	}
	if err == nil && len(r.Body) > 0 {
		err = fastjson.Unmarshal(r.Body, &set)
	}
	if err != nil {
		return Role{}, nil, err
	}
	if err := m.refuseOldControllers(r); err != nil {
		return Role{}, nil, err
	}
	role, err := newRole(h.MasterEpoch.Or(0), set.SyncStateSetEpoch, h.MasterBrokerID.Or(0), h.MasterAddress, set.SyncStateSet)
	if err != nil {
		return Role{}, nil, err
	}
	if text, ok := r.Ext(fieldReplicas); ok {
		role.Replicas, _ = strconv.Atoi(text)
	}
	group, err := m.readMembership(r)
	if err != nil {
		return Role{}, nil, err
	}
	if group != nil {
		role.Rule, role.LossEpoch = group.Rule, group.LossEpoch
		role.UncleanEpoch = group.UncleanEpoch
	}
	logged := m.replica.Vitals().Epoch
	if forgotten := role.contradicts(before) || role.Epoch < logged; m.odd.Swap(forgotten) != forgotten && forgotten {
		m.logForgotten(r, role, before, logged)
	}
	if group == nil || !history.Differ(m.GroupID(), group.Group) { // A raised level cannot be taken back.
		m.noteLevels(r)
	}
	m.noteLayout(r, role)
	if group == nil || m.noteMembership(group) {
		m.offer(role)
	}
	if now := m.known(); now.Epoch == role.Epoch && now.Master == role.Master {
		m.confirmedAt.Store(&asked)
	}
	m.noteControllers(r)
	m.asked.Store(true)
	return role, group, nil
}

// logForgotten reports an answer that is older than what this broker knows. That is expected when
// controllers that state format levels have replaced Java's, whose data they cannot read.
func (m *Member) logForgotten(r *remoting.Reply, role, before Role, logged int32) {
	if known := m.levels.Load(); known.group != 0 && known.quorum == 0 && levelField(r, fieldQuorumLevel) != 0 {
		m.log.Info("the controllers were replaced: the new controllers learn the group from its stores, " +
			"and then hold an election")
		return
	}
	m.log.Error("the controllers know earlier epochs than this broker: they have lost data. "+
		"This broker stays as it is until they hold an election; castor status says what that waits for",
		zap.Int64("master", role.Master), zap.Int32("masterEpoch", role.Epoch),
		zap.Int64("knownMaster", before.Master), zap.Int32("knownEpoch", before.Epoch), zap.Int32("epochInLog", logged))
}
