// Package registrar keeps a broker and its topics registered with the name servers.
//
// It registers all topics at start, periodically, and when the role or the configuration changes.
// It registers single topics when they change, and sends heartbeats in between. Each name server
// has a goroutine of its own, so one that hangs does not delay the heartbeats to the others.
//
// registrar.go schedules the work, nameserver.go talks to one name server, request.go builds the
// requests, pages.go sends large tables, and change.go single topics. standby.go holds the optional
// standby route, address.go the advertised address, and learn.go the name servers of other replicas.
// closing.go closes the queues of topics that have moved away while the group had failed.
package registrar

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// announceWait bounds how long a change waits for the name servers. The registration continues
// afterwards, so that a name server that is down does not delay the answer to a client.
const announceWait = 400 * time.Millisecond

// Topics is the broker's topic table. The configurations that it returns are immutable.
type Topics interface {
	Topics() []*body.TopicConfig
	Topic(name string) (*body.TopicConfig, bool)
}

// Role is the part of a broker's role that determines its registration.
type Role struct {
	// Known is false until the broker has a role. Nothing is registered before.
	Known bool
	// WithoutTopics is set for a replica that waits for its first role. Tools must find it, but its topics
	// may be outdated, so it must not give clients a route.
	WithoutTopics bool
	// ID is the registered broker id, 0 for a master.
	ID int64
	// ReplicaID is the id that the controllers assigned, 0 outside controller mode.
	ReplicaID int64
	// Epoch is the master epoch, 0 outside controller mode.
	Epoch int32
	// GroupID is the id of the group whose log the store holds, or 0.
	GroupID uint64
	// YieldsTo is the id of the group that the controllers know, if that is another one.
	YieldsTo uint64
	// Active reports that a master has applied the log it inherited, so its topics are complete.
	Active bool
	// Withheld holds the permissions that no topic is registered with, because the group is retiring.
	Withheld int32
	// StandbyID is the result of StandbyID for the group, or 0 without standbyRoute.
	StandbyID int64
}

// IsStandby reports whether this broker serves the standby name.
func (r Role) IsStandby() bool { return r.StandbyID != 0 && r.StandbyID == r.ReplicaID }

// Options holds the dependencies of a Registrar. The functions must not block.
type Options struct {
	Config        func() *conf.Broker
	Topics        Topics
	TopicsVersion func() body.DataVersion
	IsSystemTopic func(name string) bool
	Role          func() Role
	// QueueMapping returns the mapping of a static topic, or nil. It may be nil.
	QueueMapping func(topic string) *body.TopicQueueMappingDetail
	// UpdateTopics stores changed topics. It alone may block.
	UpdateTopics func([]body.TopicConfig) error
	// HAAddr returns the address of the replication port.
	HAAddr func() string
	// BoundPort is the client port, which is advertised while listenPort is 0.
	BoundPort int
	// PageTopics limits the topics of one request. Zero means paging.MaxRows.
	PageTopics int
	// Refusals may be nil.
	Refusals *record.Refusals
	Client   *remoting.Client
	Clock    clock.Clock
	Log      *zap.Logger
}

// Registrar registers one broker. It is safe for concurrent use.
type Registrar struct {
	opts        Options
	roleChanged lifecycle.Signal
	learned     learnedServers

	ctx    context.Context // Ends when the registrar stops.
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu      sync.Mutex // Guards servers, and orders the start of tasks with cancel.
	servers map[string]*nameServer
}

// New returns a Registrar. Periodic registration starts with Run.
func New(opts Options) *Registrar {
	r := &Registrar{opts: opts, servers: map[string]*nameServer{}, roleChanged: lifecycle.NewSignal()}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Run keeps the broker registered until ctx ends.
func (r *Registrar) Run(ctx context.Context) error {
	defer r.stop()
	c := r.opts.Config()
	period := r.opts.Clock.NewTicker(min(max(millis(c.RegisterNameServerPeriod), 10*time.Second), time.Minute))
	defer period.Stop()
	heartbeat := r.opts.Clock.NewTicker(millis(max(c.BrokerHeartbeatInterval, 100)))
	defer heartbeat.Stop()
	started := map[*nameServer]bool{}
	for register := true; ; {
		for _, addr := range r.targets() {
			s := r.server(addr)
			s.schedule(register)
			if !started[s] {
				started[s] = r.start(s.run)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-period.C:
			register = true
		case <-r.roleChanged:
			register = true
		case <-heartbeat.C:
			register = false
		}
	}
}

// RoleChanged schedules a registration of all topics. It does not block. Without the call, a new
// role is registered with the next heartbeat.
func (r *Registrar) RoleChanged() {
	r.roleChanged.Send()
}

// TopicsChanged registers topics that were created, changed or deleted. It returns when the name
// servers have answered, or after announceWait.
func (r *Registrar) TopicsChanged(names ...string) {
	r.announce(func(s *nameServer) { s.registerTopics(names) })
}

// RegisterAll registers all topics under the current configuration. It waits like TopicsChanged.
func (r *Registrar) RegisterAll() { r.announce((*nameServer).registerAll) }

// Unregister removes the broker from the name servers. Nothing is registered afterwards.
func (r *Registrar) Unregister() {
	r.stop()
	r.forEach((*nameServer).unregister)
}

// NameServers returns the configured addresses of the name servers.
func (r *Registrar) NameServers() []string {
	return strings.FieldsFunc(r.opts.Config().NamesrvAddr, func(c rune) bool { return c == ';' || c == ' ' })
}

// Registered reports whether the name server at addr accepted the last registration.
func (r *Registrar) Registered(addr string) bool { return r.server(addr).accepted.Load() != nil }

// Silent returns the configured name servers that have not answered the last heartbeats.
func (r *Registrar) Silent() []string {
	return slices.DeleteFunc(r.NameServers(), func(addr string) bool {
		return r.server(addr).missed.Load() < silentAfter
	})
}

// Refusal returns an error while no name server routes clients to the broker, and one has refused to. Name servers
// that are merely down or busy cause none, because clients keep their routes then.
func (r *Registrar) Refusal() (err error) {
	lasting := []code.Response{code.ControllerFencedMasterEpoch, code.InvalidParameter}
	for _, addr := range r.NameServers() {
		if r.Registered(addr) {
			return nil
		}
		if refusal := r.server(addr).refusal.Load(); refusal != nil && slices.Contains(lasting, refusal.Code) {
			err = fmt.Errorf("the name servers refuse this broker: %s", refusal.Remark)
		}
	}
	return err
}

func (r *Registrar) server(addr string) *nameServer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.servers[addr] == nil {
		r.servers[addr] = newNameServer(r, addr)
	}
	return r.servers[addr]
}

// forEach calls f for all name servers concurrently and waits for the calls.
func (r *Registrar) forEach(f func(*nameServer)) {
	var calls sync.WaitGroup
	for _, addr := range r.targets() {
		calls.Go(func() { f(r.server(addr)) })
	}
	calls.Wait()
}

// announce is forEach, but waits for at most announceWait.
func (r *Registrar) announce(f func(*nameServer)) {
	done := make(chan struct{})
	if !r.start(func() {
		r.forEach(f)
		close(done)
	}) {
		return
	}
	timer := r.opts.Clock.NewTimer(announceWait)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}

// start runs task in a goroutine. It returns false if the registrar has stopped.
func (r *Registrar) start(task func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return false
	}
	r.tasks.Go(task)
	return true
}

func (r *Registrar) stop() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.tasks.Wait()
}

func millis(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
