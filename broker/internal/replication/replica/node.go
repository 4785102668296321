package replica

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store"
)

// Config holds the settings and callbacks of a Node. Callbacks may be called at any time.
type Config struct {
	Cluster, Group string
	ID             func() int64      // The broker id that the controllers assigned.
	EpochFile      string            // storePathEpochFile.
	Learner        bool              // A learner never joins the SyncStateSet.
	Listener       net.Listener      // The replication port. The Node closes it.
	MinInSync      func(r *Role) int // The smallest SyncStateSet that acknowledges a send.
	MaxLag         func() time.Duration
	Copies         func() int   // See Leader.Copies.
	SyncFlush      func() bool  // Acknowledge flushed bytes only.
	GiveWay        func()       // Lowers the scheduling priority of the calling thread.
	MaxRate        func() int64 // Bytes per second to a replica that is far behind; 0 is unlimited.

	// DiskMajority reports whether the master is to ask for election.Rule.DiskMajority. It may be nil.
	DiskMajority func() bool
	// CatchUpBudget returns the bytes per second that such a replica gets beside producers if there is
	// no MaxRate, or 0 for whatever they leave. It may be nil.
	CatchUpBudget func() int64
	// SendTimes returns the number of sends so far and the sum of their times. Such a replica gets less while
	// those times rise. It may be nil.
	SendTimes func() (sends int64, waited time.Duration)
	// HasWaitingReaders reports whether a consumer waits for messages at this broker. The master then
	// tells it of each confirm offset at once. It must not block, and may be nil.
	HasWaitingReaders func() bool
	// Crowded, which may be nil, reports whether clients come faster than this broker can serve them.
	Crowded func() bool

	// RegisteredMinInSync returns the largest minimum that the controllers may believe this broker
	// to keep; nothing is confirmed with fewer replicas. It applies without a Rule.
	RegisteredMinInSync func() int
	// Dial connects to a replication port. If it is nil, TCP is used.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// DialJava connects to the replication port of a Java broker. If it is nil, Dial is used.
	DialJava func(ctx context.Context, addr string) (net.Conn, error)
	// Handshake authenticates an accepted connection and returns the stream to use. It may be nil.
	Handshake func(ctx context.Context, nc net.Conn) (net.Conn, error)
	// HAAddr asks a broker for the address of its replication port.
	HAAddr func(ctx context.Context, addr string) (string, error)
	// Peers returns the addresses of the group's other brokers, for repairs. It may be nil.
	Peers func(ctx context.Context) ([]string, error)
	// OfGroup reports whether the store is known to hold this group's log, and not that of another
	// group of the same name. It may be nil, which means that this is never known.
	OfGroup func() bool
	// OtherOrigin reports whether the master is known to have the log of another group. It may be nil.
	OtherOrigin func() bool
	// SaveLost saves the messages from an offset on, which the replica is about to drop after a loss. It may be nil.
	SaveLost func(ctx context.Context, from int64)
	// Reconfigure proposes the set and the rule of want to the controllers. An error that wraps
	// ErrRefused means that they will never be committed; after any other error the outcome is
	// unknown. For lives, see Leader.Lives.
	Reconfigure func(ctx context.Context, want Role, lives map[int64]int64) (Role, error)
	// Life returns the incarnation number by which the controllers know this process.
	Life func() int64
	// Outdated is called when the role may be stale and should be fetched from the controllers.
	Outdated func()
	// CaughtUp is called when a follower has received the whole log of its master. It may be nil.
	CaughtUp func()
	// Disown tells the controllers not to rely on this log (Store.Disown). It must not block.
	Disown func() error
	// AbleChanged is called when the result of Able changes. It must not block.
	AbleChanged func()
	// Changed is called after this broker becomes master and before it becomes a replica. It runs
	// on the goroutine that changes roles and must not block.
	Changed func(r Role, master bool)

	// Zones returns the current rule for zones. It may be nil.
	Zones func() ZoneRule
	// SyncFromLastFile starts an empty replica at the master's last segment. If the replica is
	// Electable, it stays out of the SyncStateSet while the master has earlier segments.
	SyncFromLastFile, Electable bool

	// InspectJava, if set, lets a replica follow Apache RocketMQ. It describes the master at a client
	// address, and returns nil for any other kind of master.
	InspectJava func(ctx context.Context, addr string) (*JavaMaster, error)
	// AcceptJava lets Java slaves, which cannot identify themselves, follow a FixedMaster.
	AcceptJava bool
}

// ErrRefused means that the controllers rejected a change of the SyncStateSet.
var ErrRefused = errors.New("the change of the SyncStateSet was refused by the controllers")

// Node replicates this broker's log, as master or as replica.
type Node struct {
	cfg      Config
	fs       vfs.FS
	store    *store.Store
	clock    clock.Clock // It has the time of the broker group.
	warnings warnings
	log      *zap.Logger
	pause    time.Duration // retryOdd, except in tests.

	unable           atomic.Bool  // This master cannot expect new records to be confirmed.
	promotionBlocked atomic.Bool  // This broker is elected but cannot write its epoch.
	lacksCopies      atomic.Bool  // This elected master is alone in its set, or the set is too small.
	diverged         atomic.Bool  // See Diverged.
	unrepairable     atomic.Bool  // The master has refused the last record that no peer supplied.
	outvoted         atomic.Bool  // See compareDigests.
	watermark        atomic.Int64 // Leader.Watermark on a master; the master's confirm offset on a replica.
	otherDisks       atomic.Int64 // watermarks.withoutOwnDisk on a master, and otherwise Unknown.
	yieldsUntil      atomic.Int64 // An uptime; see YieldsRole.
	windowBytes      atomic.Int64 // See Window.
	sources          atomic.Pointer[[]*source]
	mismatch         atomic.Int64 // An offset before which the logs of master and follower differ, or 0.
	nextCopy         atomic.Int64 // The uptime from which wantsCopy may be true again.
	snapshotSeq      atomic.Int64
	sent             atomic.Int64                 // Bytes sent to replicas.
	received         atomic.Int64                 // Bytes received from masters.
	verified         atomic.Pointer[verification] // It is nil after a copy.
	link             atomic.Pointer[link]
	cutters          sync.Pool // It holds a *cutter for each concurrent call of push.
	started          time.Time

	// epochStart is where the epoch of a master with a Rule begins, and otherwise Unknown. Nothing is
	// confirmed until a record behind it can be (I12).
	epochStart atomic.Int64
	// caughtUp is the epoch of the last master whose whole log this process has held, or 0 since it
	// has dropped records that it may have acknowledged. firstEpoch is the first epoch that the
	// controllers have told this process.
	caughtUp, firstEpoch atomic.Int32

	assigned atomic.Pointer[Role] // The controllers' newest decision, perhaps not yet applied.
	changed  lifecycle.Signal     // Wakes runRoles.
	checkNow lifecycle.Signal     // Wakes maintainSyncStateSet.

	mu           sync.Mutex
	role         Role
	leader       *Leader // Nil unless this broker is master.
	epochs       Epochs
	sessions     uint64
	holders      map[*source]struct{} // All replica connections, attached or not.
	joined       int32                // Epoch of the last byte that the installed snapshot covers, or unknownEpoch.
	proposing    bool                 // A call of Reconfigure is in flight.
	startupEpoch int32                // The newest epoch known when the process started.

	leaving  chan struct{} // Closed when this broker is about to stop.
	left     chan struct{} // Closed when the master has removed it from the SyncStateSet.
	leftOnce sync.Once

	disowned bool // Config.Disown was called. Owned by the follower goroutine.

	// Owned by runRoles.
	stopFollowing context.CancelFunc
	followerDone  chan struct{}

	serving sync.WaitGroup
}

// New reads the epoch file and takes control of the store's confirm offset. The store must have
// been opened as replicated.
func New(cfg Config, st *store.Store, fsys vfs.FS, log *zap.Logger) (*Node, error) {
	if cfg.Dial == nil {
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	if cfg.CatchUpBudget == nil {
		cfg.CatchUpBudget = func() int64 { return 0 }
	}
	if cfg.DialJava == nil {
		cfg.DialJava = cfg.Dial
	}
	n := &Node{cfg: cfg, fs: fsys, store: st, log: log, pause: retryOdd, holders: map[*source]struct{}{},
		changed: lifecycle.NewSignal(), checkNow: lifecycle.NewSignal(),
		leaving: make(chan struct{}), left: make(chan struct{})}
	n.started = time.Now()
	n.cutters.New = func() any { return &cutter{n: n, fresh: true} }
	n.clock = st.Integrity.Clock
	n.sources.Store(&[]*source{})
	n.watermark.Store(Unknown)
	n.otherDisks.Store(Unknown)
	n.epochStart.Store(Unknown)
	text, err := fsys.ReadFile(cfg.EpochFile)
	if err == nil {
		n.epochs, err = DecodeEpochs(text)
		if err != nil { // The log then differs from the master's, whose store replaces this one.
			log.Error("the epoch file is damaged; this replica will copy the master's store",
				zap.String("file", cfg.EpochFile), zap.Error(err))
			if err := st.Disown(); err != nil {
				return nil, err
			}
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	n.startupEpoch = n.epochs.Last()
	// A power loss may have taken the end of the log and left the epoch that began there.
	used := n.epochs.Cut(st.Log.End())
	if len(used) < len(n.epochs) {
		// Update the file too: the bytes that later fill this range belong to another epoch.
		if err := n.saveEpochs(used); err != nil {
			return nil, err
		}
	}
	n.epochs = used.Drop(st.Log.Min() - st.Pins.Lacking.Load())
	if err := fsys.RemoveAll(n.snapshots()); err != nil {
		return nil, err
	}
	if err := n.readJoin(); err != nil {
		return nil, err
	}
	if cfg.Listener != nil { // With fixed roles, the caller knows the peers.
		st.Integrity.SetPeers(n.readRemote)
	}
	st.SetHeld(n.held)
	st.SetGate(n.gate)
	st.SetAdvanced(n.push)
	n.postSkipped()
	return n, nil
}

// Run applies roles and serves replicas until ctx ends. Unconfirmed records stay unconfirmed.
func (n *Node) Run(ctx context.Context) error {
	g := lifecycle.New(ctx)
	g.Go("replication port", n.accept)
	g.Go("SyncStateSet", n.maintainSyncStateSet)
	g.Go("roles", n.runRoles)
	g.Go("repair", n.repair)
	g.Go("truncated records", func(ctx context.Context) error {
		for n.expireTruncated(); sleep(ctx, expiryInterval) == nil; {
			n.expireTruncated()
		}
		return nil
	})
	<-g.Context().Done()
	_ = n.cfg.Listener.Close()
	err := g.Stop()
	n.serving.Wait()
	return err
}

// gate computes the confirm offset: the prefix that this broker and all required replicas hold.
func (n *Node) gate(written, flushed int64) int64 {
	// The watermarks are read first, because epochStart is set before they rise.
	w := watermarks{n.watermark.Load(), n.otherDisks.Load()}
	confirmed := min(written, w.at(n.durable(written, flushed)))
	if confirmed <= n.epochStart.Load() {
		return Unknown
	}
	return confirmed
}

// durable returns the end of the part of the local log that is as durable as flushDiskType asks.
func (n *Node) durable(written, flushed int64) int64 {
	if n.cfg.SyncFlush() {
		return flushed
	}
	return written
}

// uptime returns the nanoseconds since New.
func (n *Node) uptime() int64 { return int64(time.Since(n.started)) }

// saveEpochs replaces the log's epochs, on disk first. It refuses after a disk failure, because the
// content of the log is then unknown (I10).
func (n *Node) saveEpochs(e Epochs) error {
	if err := n.store.Log.Poisoned(); err != nil {
		return err
	}
	if err := n.fs.WriteFileAtomic(n.cfg.EpochFile, e.Encode()); err != nil {
		return err
	}
	n.mu.Lock()
	n.epochs = e
	n.mu.Unlock()
	return nil
}
