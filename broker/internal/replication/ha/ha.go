package ha

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store"
)

// Mode is a replication topology. Its methods are safe for concurrent use unless noted.
type Mode interface {
	// OnChange subscribes f to changes of Role, and to the start of service as master.
	// It must be called before Start. f must not block.
	OnChange(f func())
	// Start takes up a role that is known in advance. The store must be running.
	Start() error
	// Run follows role changes until ctx ends. An error stops the broker.
	Run(ctx context.Context) error
	// Leave prepares a planned stop. A master hands over to a replica, and waits until forwarding
	// reports that no request is left.
	Leave(forwarding func() bool)

	// Role returns the role in effect. It is never nil.
	Role() *Role
	// Assigned returns the newest known decision about the group, which may not be in effect yet.
	Assigned() replica.Role
	// BrokerID returns the id to register with name servers, which is 0 for a master.
	BrokerID() (id int64, known bool)
	// ReplicaID returns the id that the broker keeps in every role, or 0 if it has none.
	ReplicaID() int64
	// GroupID returns the id of the history that the store holds or is joining, or identity.Unknown.
	GroupID() uint64

	// CheckSend returns the reason why a send could not be acknowledged soon, or nil.
	CheckSend() error
	// Window returns how many bytes of sends may be unconfirmed. It takes no lock.
	Window() int64
	// CheckAck returns the reason why a send that was just confirmed must not be acknowledged, or
	// nil. It is called from the send's store.Waiter.
	CheckAck() error
	// CheckHealth returns the reason why another replica should be master, or nil.
	CheckHealth() error
	// CheckGroup returns an error if the store holds the log of another broker group. Such a replica
	// must serve no client. While that is not known yet, the error is ErrProbation. It does not allocate.
	CheckGroup() error

	// Replicated reports whether the topology has replicas.
	Replicated() bool
	// Status returns a snapshot for tools and metrics.
	Status() Status
	// HAAddr returns the address of the replication port.
	HAAddr() string
	// HasReplicaAt reports whether a replica is connected from addr.
	HasReplicaAt(addr netip.Addr) bool
	// HearsMaster reports whether this replica is receiving its master's log.
	HearsMaster() bool

	// RefreshRole asks the controllers for the current role. It does not wait for the answer.
	RefreshRole() error
	// PrepareHandOver drains the master of an epoch before the successor is elected.
	PrepareHandOver(epoch int32, successor int64) error
}

// Config holds the dependencies of a Mode.
type Config struct {
	Conf    func() *conf.Broker
	Addr    string // The address at which controllers and peers reach this broker.
	Store   *store.Store
	Journal *journal.Journal
	Client  *remoting.Client
	TLS     *remoting.TLS // It protects replication, and may be nil.
	Net     netw.Network  // Nil is the machine's.
	FS      vfs.FS
	Clock   clock.Clock
	Log     *zap.Logger
	// SendTimes and HasWaitingReaders are those of replica.Config.
	SendTimes         func() (sends int64, waited time.Duration)
	HasWaitingReaders func() bool
	// Met records a broker or a group of another history. It does not block.
	Met func(identity.Conflict)
	// Joins is called before a new store becomes the replica with this id, perhaps repeatedly. It may block.
	Joins func(id int64)
	// Marks tie this broker to its store.
	Marks *record.Marks
	// SaveLost is that of replica.Config.
	SaveLost func(ctx context.Context, from int64)
	// Crowded is that of member.Config and replica.Config.
	Crowded func() bool
	// Bootstrap creates the system topics and groups at the start of each term. It may block.
	Bootstrap func() error
	Progress  Progress
	Time      Time
	// Cluster has the ids of the cluster that the log holds. See package definition.
	Cluster interface {
		Identity() string
		HasIdentity(id string) bool
	}
	// Protection says whether this replica has weaker protection than its group. See package settings.
	Protection interface {
		Exposed() error
		Barred() bool
	}
}

// New returns the mode that the configuration selects.
func New(cfg Config) (Mode, error) {
	if cfg.Conf().EnableJavaReplication && cfg.TLS.MembershipEnforced() {
		return nil, errJavaReplication
	}
	if cfg.Conf().EnableControllerMode {
		return newControlled(cfg)
	}
	if cfg.Conf().IsSlave() {
		return newSlave(cfg)
	}
	return newMaster(cfg)
}

// Status describes replication at one moment.
type Status struct {
	replica.Status
	Guarantee                Guarantee
	SentBytes, ReceivedBytes int64
	// JavaCopyMs is the Unix time up to which the copy of a Java master is complete, or 0.
	JavaCopyMs int64
	// These count the due messages of an acting master.
	WaitingMessages, EscapedMessages int64
	// Address is known only in controller mode.
	Address Address
	Zones   map[int64]string // By replica id. It must not be modified.
	// WasInSync is that of member.Member.
	WasInSync bool
}

// Successor returns the connected in-sync replica with the longest log, or 0 if there is none.
func (s Status) Successor() (best int64) {
	for id, acked := range s.Acked {
		longest := best == 0 || acked > s.Acked[best]
		if slices.Contains(s.Role.SyncStateSet, id) && longest {
			best = id
		}
	}
	return best
}

func joinHostPort(host string, port int) string {
	return net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(port))
}

func millis[N int32 | int64](n N) time.Duration { return time.Duration(n) * time.Millisecond }
