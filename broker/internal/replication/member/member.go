package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// maxAskPeriod is the longest time between two questions who is master, whatever syncBrokerMetadataPeriod says.
	maxAskPeriod = time.Second
	// retryPause is the longest pause between two attempts.
	retryPause = 100 * time.Millisecond
	// defaultHeartbeat is a fifth of Java's period: silence is what a hung master is found by.
	defaultHeartbeat = 200 * time.Millisecond
)

// Config is what a member is told. Functions are called again and again, from several goroutines.
type Config struct {
	Cluster, Name string // brokerClusterName, brokerName
	// Addr is where clients, replicas and controllers reach this broker, host:port. It must accept connections before Run: a
	// refused one tells the controllers that the process is gone.
	Addr         string
	IdentityFile string          // storePathBrokerIdentity
	Controllers  func() []string // controllerAddr, host:port each
	// MinInSync is the smallest SyncStateSet with which this broker, as a master, confirms or acknowledges anything, from 1 on; 0:
	// it makes no such promise. See Member.MinInSync.
	MinInSync func() int32
	Learner   bool // it never joins the set
	// Torn tells whether this broker may lack the end of what it had acknowledged in a former life, or is about to drop it (Store.Torn). Mended is
	// called when the controllers know. Both may be nil.
	Torn             func() bool
	Mended           func()
	Priority         func() int32  // brokerElectionPriority
	HeartbeatPeriod  time.Duration // 0: 200 ms
	HeartbeatTimeout time.Duration // controllerHeartBeatTimeoutMills: the silence after which the controllers take the broker for dead
	// Crowded, which may be nil, reports whether clients overload the broker. The timeout is then at least 5 s.
	Crowded   func() bool
	AskPeriod time.Duration // syncBrokerMetadataPeriod; above 1 s, or 0, it counts as 1 s
	// Random draws from [0,1) and is safe for concurrent use. It spreads the retries of brokers that start together; nil: math/rand.
	Random func() float64
	// RaiseLevel durably records the group's format level (Store.RaiseLevel).
	RaiseLevel func(format.Level) error
	// Placement is registered again whenever it changes. It may be nil.
	Placement func() Placement
	Election  Election
	// Joins, which may be nil, is told a new broker id before the store keeps it, and again if that has failed or a
	// crash came between the two. It may block.
	Joins func(id int64)
	// Pod is the zero value outside Kubernetes.
	Pod pod.Pod
}

// Vitals are what the replica says of itself.
type Vitals struct {
	Epoch         int32 // the last master epoch in its log; -1: none
	MaxOffset     int64 // the end of its log
	ConfirmOffset int64
	Healthy       bool
}

// Replica is the broker's part in the replication of the log. Its methods are called from goroutines of the member.
type Replica interface {
	// Vitals must not block.
	Vitals() Vitals
	// SetRole is called with each newer role, also with those that Reconfigure returns.
	// Roles that are superseded before they could be told are left out, and so are those of an epoch
	// below Vitals.Epoch. It must return quickly; the next call comes after it
	// has returned. Nobody may change the set.
	SetRole(Role)
}

// Errors of Reconfigure.
var (
	// ErrFencedEpoch: this broker is not the master in that epoch. Nothing was changed in its name.
	ErrFencedEpoch = errors.New("the SyncStateSet was not changed: this broker is not the master in this epoch")
	// ErrFencedSetEpoch: the set was changed meanwhile. SetRole tells the present one.
	ErrFencedSetEpoch = errors.New("the controller refuses the master's outdated request to change the SyncStateSet: " +
		"the SyncStateSet has changed meanwhile")
	// ErrNotAlive: a replica of the set is dead by what the controllers know. Nothing was changed, and nothing will be.
	ErrNotAlive = errors.New("a replica of the proposed SyncStateSet is not alive")
	// ErrUnknown: no leader has answered, so the set may have been changed, or may be yet.
	ErrUnknown = errors.New("it is not known whether the SyncStateSet was changed, " +
		"so the master allows for both the old and the new set")
)

// Member is a broker's membership in its group.
type Member struct {
	cfg     Config
	replica Replica
	files   files
	clk     clock.Clock
	log     *zap.Logger
	quorum  *quorum
	work    *lifecycle.Group
	wake    lifecycle.Signal // there is a reason to ask at once who is master
	news    lifecycle.Signal // role has changed
	urgent  lifecycle.Signal // a heartbeat is to be sent now
	// answeredAt is when a controller last answered a heartbeat, or nil.
	answeredAt atomic.Pointer[time.Time]
	unsaved    lifecycle.Signal // Wakes persist.

	levels           atomic.Pointer[groupLevels] // Never nil. Replaced under mu.
	clearedEpoch     atomic.Int32                // The epoch, sealed or as master, for which roleFile was removed.
	promotionBlocked atomic.Bool                 // The broker is elected and cannot remove roleFile.

	layout        atomic.Pointer[Layout]
	promisedZones atomic.Int32 // See MinZones.
	chosenEpoch   atomic.Int32 // See adminext.ChosenEpochField.

	store storeFile
	// confirmedAt is when the last question was asked whose answer agreed with the role.
	confirmedAt atomic.Pointer[time.Time]
	foreign     atomic.Pointer[error] // See CheckGroup.
	// isKnownReplica is set once the controllers have had their chance to refuse the stored id. See AwaitsRole.
	isKnownReplica atomic.Bool
	// isIDRefused is set from a refusal of the stored id until a registration succeeds. It is owned by run.
	isIDRefused bool
	// latest is the membership that came with the last role which named a master.
	latest atomic.Pointer[election.Membership]

	// Owned by persist.
	roleFile, controllersFile cacheFile

	// Owned by the steps' goroutine.
	levelLimit format.Level // See format.WithLimit. Run sets it before any request.
	resumable  Role         // See reattach.
	placed     Placement    // As last registered.
	wishes     wishes       // As last registered.
	seals      bool         // The group elects by reports, by the controllers' last answer.
	answered   Role         // The controllers' last answer, which may contradict role.
	listed     []string     // See listedPeers.
	departed   []string     // Asked for together with listed.
	listedAt   time.Time

	id         atomic.Int64
	toldEpoch  atomic.Int32 // The epoch of the last role that the replica has been told.
	promised   atomic.Int32 // minInSyncReplicas that the controllers may believe in
	registered atomic.Bool
	asked      atomic.Bool // who is master, in this life
	unknown    atomic.Bool // the leader does not know this broker
	disowned   atomic.Bool // Disown
	odd        atomic.Bool // the controllers have lost data, and that was logged

	machine  machine // of the steps' goroutine
	applied  identity
	life     atomic.Int64 // of this process, up to a Disown: who starts again is not taken for who he was (controller.Starts); 0: it has not begun
	attempt  int64        // to register, in this life
	outdated int64        // the starts that the controllers know of, if our disk does not
	troubled bool         // the present step has failed, and that was logged

	mu      sync.Mutex
	role    Role            // the newest
	beating map[string]bool // controllers to which a heartbeat is on its way
}

// New returns a member that does nothing before Run. It does not close the client.
func New(cfg Config, client *remoting.Client, replica Replica, fsys vfs.FS, clk clock.Clock, log *zap.Logger) *Member {
	if cfg.HeartbeatPeriod <= 0 {
		cfg.HeartbeatPeriod = defaultHeartbeat
	}
	if cfg.AskPeriod <= 0 || cfg.AskPeriod > maxAskPeriod {
		cfg.AskPeriod = maxAskPeriod
	}
	if cfg.Random == nil {
		cfg.Random = rand.Float64
	}
	work := lifecycle.New(context.Background())
	m := &Member{
		cfg: cfg, replica: replica, files: files{fsys, cfg.IdentityFile}, clk: clk, log: log, work: work,
		quorum: &quorum{client: client, directory: &directory{configured: cfg.Controllers}, log: log, work: work,
			timeout: callTimeout},
		wake: lifecycle.NewSignal(), news: lifecycle.NewSignal(), urgent: lifecycle.NewSignal(),
		unsaved: lifecycle.NewSignal(), beating: map[string]bool{},
	}
	m.roleFile.path, m.controllersFile.path = cfg.IdentityFile+"-role", cfg.IdentityFile+"-controllers"
	m.levels.Store(&groupLevels{})
	return m
}

// begin begins a life that the controllers take for a later one than all before.
func (m *Member) begin() error {
	starts, err := m.files.countStart(m.outdated)
	if err == nil {
		m.life.Store(starts<<32 | rand.Int64N(1<<32))
		m.attempt = 0
	}
	return err
}

// Run takes part in the group until ctx ends. Its only errors are names that cannot be and identity files that are damaged or belong
// to another broker, and a fence after a revival;
// everything else is tried until it succeeds. Call it once.
func (m *Member) Run(ctx context.Context) error {
	defer m.work.Stop() //nolint:errcheck // returned below
	if err := errors.Join(checkName("brokerClusterName", m.cfg.Cluster), checkName("brokerName", m.cfg.Name), checkName("broker address", m.cfg.Addr)); err != nil {
		return err
	}
	m.levelLimit = format.Limit(ctx)
	own, applied, err := m.loadIdentity()
	if err != nil {
		return err
	}
	m.machine = begin(own, applied)
	switch {
	case own != nil:
		m.id.Store(own.id)
	case applied != nil:
		m.applied = *applied
	}
	m.resumable = m.loadRole()
	m.loadControllers()
	m.work.Go("membership files", m.persist)
	m.work.Go("membership", m.run)
	m.work.Go("heartbeats", m.beat)
	m.work.Go("roles", m.tell)
	select {
	case <-ctx.Done():
	case <-m.work.Context().Done():
	}
	return m.work.Stop()
}

// ID returns the broker's id, 0 before it is known.
func (m *Member) ID() int64 { return m.id.Load() }

// MinInSync returns the smallest set that the controllers may believe this broker to need. When minInSyncReplicas is lowered while the
// broker runs, a master must go on to need that many until this number follows: a replica that left the set may be elected.
func (m *Member) MinInSync() int32 { return m.promised.Load() }

// wish is CONTROLLER_ALTER_SYNC_STATE_SET with the lives of the members whose acknowledgements count.
type wish struct {
	header.AlterSyncStateSetRequest
	lives map[int64]int64
	rule  election.Rule
}

// AppendFields implements header.Appender.
func (h *wish) AppendFields(w *header.Writer) {
	h.AlterSyncStateSetRequest.AppendFields(w)
	if len(h.lives) > 0 {
		w.Bytes("incarnations", fastjson.Marshal(h.lives)) // an ext field of ours; Java's controllers pass over it
	}
	if !h.rule.IsZero() {
		w.String(election.FieldRule, election.Encode(h.rule))
	}
}

// ConfirmedWithin reports whether the controllers have confirmed the role during the last period.
func (m *Member) ConfirmedWithin(period time.Duration) bool {
	at := m.confirmedAt.Load()
	return at != nil && m.clk.Now().Sub(*at) < period
}

// Life tells one life of this process from another, as the controllers do.
func (m *Member) Life() int64 { return m.life.Load() }

// Reconfigure asks the controllers, in the name of the master of want's epoch, to replace the set of its
// SetEpoch and the rule. It returns the new role when that is committed, and goes on over changes of
// the controllers' leader until ctx ends. Its errors are ErrFencedEpoch, ErrFencedSetEpoch, ErrNotAlive,
// ErrUnknown, or a *code.Error for a set that is refused for another reason. It needs Run.
func (m *Member) Reconfigure(ctx context.Context, want Role, lives map[int64]int64) (Role, error) {
	h := &wish{header.AlterSyncStateSetRequest{
		BrokerName: m.cfg.Name, MasterBrokerID: m.ID(), MasterEpoch: want.Epoch, InvokeTime: m.clk.NowMs(),
	}, lives, want.Rule}
	data := fastjson.Marshal(&body.SyncStateSet{SyncStateSet: want.SyncStateSet, SyncStateSetEpoch: want.SetEpoch})
	for before := false; ; before = true {
		r, again, err := m.quorum.try(ctx, code.ControllerAlterSyncStateSet, h, data)
		if err == nil {
			var role Role
			role, err = m.altered(ctx, r, want)
			if errors.Is(err, ErrNotAlive) && (before || again) {
				return Role{}, fmt.Errorf("%w: %w", ErrUnknown, r.Err()) // the replica may live again when the request before arrives
			}
			if !errors.Is(err, ErrUnknown) {
				return role, err
			}
		}
		if !m.rest(ctx, m.jitter(retryPause), nil) || m.work.Context().Err() != nil {
			return Role{}, fmt.Errorf("%w: %w", ErrUnknown, err)
		}
	}
}

// designation is CONTROLLER_ELECT_MASTER with the replicas that would do as well as the named one.
type designation struct {
	header.ElectMasterRequest
	alternatives []int64
}

// AppendFields implements header.Appender.
func (h *designation) AppendFields(w *header.Writer) {
	h.ElectMasterRequest.AppendFields(w)
	w.Bool(adminext.ByReplicaField, true)
	if len(h.alternatives) > 0 {
		w.Bytes(election.FieldAlternatives, fastjson.Marshal(h.alternatives))
	}
}

// Designate has the controllers elect another replica of the SyncStateSet.
func (m *Member) Designate(ctx context.Context, id int64) error {
	var alternatives []int64
	if l, ok := m.replica.(election.Leaver); ok {
		alternatives = l.Alternatives()
	}
	r, err := m.quorum.call(ctx, code.ControllerElectMaster, &designation{header.ElectMasterRequest{
		ClusterName: m.cfg.Cluster, BrokerName: m.cfg.Name, BrokerID: id, DesignateElect: true,
		InvokeTime: m.clk.NowMs(),
	}, alternatives}, nil)
	if err == nil {
		err = r.Err()
	}
	m.Look()
	return err
}

// altered judges the answer. ErrUnknown means that it was none.
func (m *Member) altered(ctx context.Context, r *remoting.Reply, want Role) (Role, error) {
	err := r.Err()
	switch code.Response(r.Code) {
	case code.Success:
		var got body.SyncStateSet
		if err := fastjson.Unmarshal(r.Body, &got); err != nil {
			return Role{}, fmt.Errorf("%w: %w", ErrUnknown, err)
		}
		role, err := newRole(want.Epoch, got.SyncStateSetEpoch, m.ID(), m.cfg.Addr, got.SyncStateSet)
		if err != nil {
			return Role{}, fmt.Errorf("%w: %w", ErrUnknown, err)
		}
		role.Rule, role.LossEpoch = want.Rule, want.LossEpoch
		role.UncleanEpoch = want.UncleanEpoch
		m.offer(role)
		return role, nil
	case code.ControllerFencedMasterEpoch, code.ControllerInvalidMaster:
		m.Look()
		return Role{}, fmt.Errorf("%w: %w", ErrFencedEpoch, err)
	case code.ControllerBrokerNotAlive:
		return Role{}, fmt.Errorf("%w: %w", ErrNotAlive, err)
	case code.ControllerFencedSyncStateSetEpoch, code.ControllerAlterSyncStateSetFailed:
		return m.inForce(ctx, want, r.Err())
	case code.ControllerInvalidReplicas, code.InvalidParameter:
		return Role{}, err
	}
	return Role{}, fmt.Errorf("%w: %w", ErrUnknown, err)
}

// inForce finds out whether a set that was refused is in force: then an earlier request was carried out and its answer was lost.
func (m *Member) inForce(ctx context.Context, want Role, refusal error) (Role, error) {
	role, _, err := m.present(ctx)
	if err != nil {
		return Role{}, fmt.Errorf("%w: %w", ErrUnknown, errors.Join(refusal, err))
	}
	switch {
	case role.Epoch != want.Epoch || role.Master != m.ID():
		return Role{}, fmt.Errorf("%w: %w", ErrFencedEpoch, refusal)
	case slices.Equal(role.SyncStateSet, slices.Sorted(slices.Values(want.SyncStateSet))) && role.Rule == want.Rule:
		return role, nil
	case codeOf(refusal) == code.ControllerFencedSyncStateSetEpoch:
		return Role{}, fmt.Errorf("%w: %w", ErrFencedSetEpoch, refusal)
	}
	return Role{}, refusal
}

func codeOf(err error) code.Response {
	if e, ok := errors.AsType[*code.Error](err); ok {
		return e.Code
	}
	return code.SystemError
}

// Look has the controllers asked soon who is master. It does not block.
func (m *Member) Look() { m.wake.Send() }

// Disown has the controllers told that this broker is Torn, although its process goes on. It does not block.
func (m *Member) Disown() {
	m.disowned.Store(true)
	m.wake.Send()
}

// Beat sends heartbeats now: this broker's Vitals have changed in a way that an election may depend on. It does not block.
func (m *Member) Beat() { m.urgent.Send() }

// known returns the newest role.
func (m *Member) known() Role {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.role
}

// offer makes r the newest role if it is newer, and not of an epoch below one in the log.
func (m *Member) offer(r Role) {
	logged := m.replica.Vitals().Epoch
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.newer(m.role) && !r.contradicts(m.role) && r.Epoch >= logged {
		r.Replicas = cmp.Or(r.Replicas, m.role.Replicas)
		m.role = r
		if m.mayAssume(r) {
			m.news.Send()
		}
		m.unsaved.Send()
	}
}

// tell tells the replica of roles.
func (m *Member) tell(ctx context.Context) error {
	var told Role
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.news:
			if r := m.known(); m.mayAssume(r) && r.newer(told) {
				told = r
				m.replica.SetRole(r)
				m.toldEpoch.Store(r.Epoch)
			}
		}
	}
}

// rest waits for d and tells whether ctx goes on. A signal on wake, which may be nil, ends the wait.
func (m *Member) rest(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := m.clk.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-wake:
	case <-timer.C:
	}
	return ctx.Err() == nil
}

// jitter draws from the upper half of d.
func (m *Member) jitter(d time.Duration) time.Duration {
	return d/2 + time.Duration(m.cfg.Random()*float64(d/2))
}
