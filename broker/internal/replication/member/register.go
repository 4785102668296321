package member

import (
	"context"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// wishes are the minimum size of the SyncStateSet and the number of copies that the broker's keys
// ask for. The broker registers again when they change.
type wishes struct{ minInSync, copies int32 }

func (m *Member) currentWishes() wishes {
	return wishes{minInSync: m.cfg.MinInSync(), copies: m.cfg.Election.Copies()}
}

// registration is CONTROLLER_REGISTER_BROKER with the ext fields that package controller describes.
type registration struct {
	header.RegisterBrokerToControllerRequest
	wishes
	life, attempt int64
	torn, learner bool
	log           Vitals
	placement     Placement
	store         storeIdentity
	pod           pod.Pod
}

// AppendFields implements header.Appender.
func (h *registration) AppendFields(w *header.Writer) {
	h.RegisterBrokerToControllerRequest.AppendFields(w)
	w.Bool("inheritsSyncStateSet", true)
	w.Int("incarnation", h.life)
	w.Int("attempt", h.attempt)
	if h.torn {
		w.Bool("torn", true)
	}
	if h.learner {
		w.Bool("learner", true)
	}
	if h.minInSync > 0 {
		w.Int("minInSyncReplicas", int64(h.minInSync))
	}
	h.placement.appendFields(w)
	if h.pod.Name != "" {
		w.String(pod.Field, h.pod.Encode())
	}
	w.Int("epoch", int64(h.log.Epoch))
	w.Int("maxOffset", h.log.MaxOffset)
	if h.store.Store != 0 {
		w.Int(election.FieldStore, int64(h.store.Store))
		w.Int(election.FieldGroup, int64(h.store.Known.Group))
		w.Int(election.FieldCopies, int64(h.copies))
	}
}

func (m *Member) register(ctx context.Context) answer {
	h := &registration{wishes: m.currentWishes(), placement: m.placement(), learner: m.cfg.Learner, pod: m.cfg.Pod}
	// The controllers may record this request although its answer is lost. They would then rely on
	// its minimums, so stricter ones apply from now on.
	m.promised.Store(max(h.minInSync, m.promised.Load()))
	m.promisedZones.Store(max(h.placement.MinZones, m.promisedZones.Load()))
	torn := m.isTorn()
	// Controllers that elect by heartbeats take note of a torn log only from a new incarnation.
	tornWhileRunning := torn && m.registered.Load() && !m.seals
	if m.life.Load() == 0 || m.outdated != 0 || tornWhileRunning {
		if err := m.begin(); err != nil {
			return answer{err: err}
		}
	}
	if err := m.saveStoreID(); err != nil {
		return answer{err: err}
	}
	m.attempt++
	h.RegisterBrokerToControllerRequest = header.RegisterBrokerToControllerRequest{
		ClusterName: m.cfg.Cluster, BrokerName: m.cfg.Name, BrokerID: m.ID(), BrokerAddress: m.cfg.Addr,
		InvokeTime: m.clk.NowMs(),
	}
	h.life = m.life.Load()
	h.attempt = m.attempt
	h.torn = torn || m.outdated != 0
	h.log = m.replica.Vitals()
	h.store = m.store.get()
	r, a := m.request(ctx, code.ControllerRegisterBroker, h)
	switch {
	case a.err != nil:
	case a.code == code.Success:
		m.noteRegistered(h, r)
		if torn && !m.seals {
			m.cfg.Mended()
		}
	case ownID(r) > 0:
		a = answer{err: m.resumeID(ownID(r)), code: code.ControllerBrokerIDInvalid, remark: a.remark}
	case a.code == code.ControllerBrokerIDInvalid:
		m.resumable = Role{} // The store may be a copy, which must not acknowledge under this id.
		_, a.otherStore = r.Ext(election.FieldOtherStore)
		if a.otherStore {
			m.log.Warn("the broker id belongs to another store, so this one joins as a new replica",
				zap.Int64("id", m.ID()))
			m.store.update(func(id *storeIdentity) { id.Replica = 0 })
			m.registered.Store(false)
			break
		}
		m.outdated = laterStarts(r, m.life.Load())
		if m.outdated != 0 {
			a.err = m.cfg.Election.Disown() // The store is an old copy.
		}
	}
	return a
}

// ownID returns the id under which a refusal says that the controllers know this store, or 0.
func ownID(r *remoting.Reply) int64 {
	text, _ := r.Ext(election.FieldReplica)
	id, _ := strconv.ParseInt(text, 10, 64)
	return id
}

// resumeID returns to the id that the store had before other controllers gave it another.
func (m *Member) resumeID(id int64) error {
	m.log.Warn("the controllers know this store under another broker id, which it takes again", zap.Int64("id", id))
	m.resumable = Role{}
	m.registered.Store(false)
	if err := m.files.settle(identity{cluster: m.cfg.Cluster, name: m.cfg.Name, id: id}); err != nil {
		return err
	}
	m.store.update(func(own *storeIdentity) { own.Replica = id })
	m.resign()
	m.id.Store(id)
	return nil
}

// saveStoreID makes the store's id durable before the controllers learn of it. Later registrations
// leave the file to the persist goroutine, so that they do not wait for the disk.
func (m *Member) saveStoreID() error {
	if m.registered.Load() {
		return nil
	}
	return m.store.save()
}

// noteRegistered takes the answer to a registration that has succeeded.
func (m *Member) noteRegistered(h *registration, r *remoting.Reply) {
	m.wishes = h.wishes
	m.placed = h.placement
	m.outdated = 0
	m.seals = levelField(r, election.FieldGroupLevel) >= format.Level3
	if m.seals {
		m.store.update(func(id *storeIdentity) { id.Replica = m.ID() })
		m.unsaved.Send()
	}
	if m.mayWeaken(r) {
		m.promised.Store(h.minInSync)
		m.promisedZones.Store(h.placement.MinZones)
	}
	m.registered.Store(true)
}

// mayWeaken reports whether the minimums that were just registered may replace stricter ones.
//
// Without a Rule a master confirms by them from then on. If it has been deposed meanwhile, its
// successor may be a replica that was eligible under the stricter minimum, and must not miss a
// confirmed record. So the answer must show that this broker is still master of its epoch. With a
// Rule a master applies that, and the registered minimums do not matter.
func (m *Member) mayWeaken(r *remoting.Reply) bool {
	role := m.known()
	if m.toldEpoch.Load() != role.Epoch {
		return false // The replica may still be master of an earlier epoch.
	}
	if role.Master != m.ID() || !role.Rule.IsZero() {
		return true
	}
	var h header.RegisterBrokerToControllerResponse
	return !m.seals && r.Decode(&h) == nil && h.MasterBrokerID.Or(0) == role.Master && h.MasterEpoch.Or(0) == role.Epoch
}

// promisesMore reports whether a weaker rule has been registered and is not in force yet.
func (m *Member) promisesMore() bool {
	return m.promised.Load() != m.wishes.minInSync || m.promisedZones.Load() != m.placed.MinZones
}

// laterStarts returns the number of starts that the controllers know of this broker, if that is not
// below the number in its present incarnation. The store is then an old copy. Otherwise it returns
// 0.
func laterStarts(r *remoting.Reply, life int64) int64 {
	text, _ := r.Ext("incarnation")
	known, err := strconv.ParseInt(text, 10, 64)
	if err != nil || known>>32 < life>>32 {
		return 0
	}
	return known >> 32
}
