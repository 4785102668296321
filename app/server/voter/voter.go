// Package voter runs the controller that a broker has in its process with enableDLegerCommitLog.
//
// The quorum's state is in the folder "quorum" of the broker's store. A member that has lost its log
// rejoins under its id, as every controller does.
//
// Early releases gave such a member a new id, which it has kept in the file "quorum/member-id" and in the
// quorum's log. A member goes on under that id.
package voter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/controller"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/dledger"
)

const (
	checkInterval = 200 * time.Millisecond
	// resignInterval limits hand-overs, in case the other controllers pass the leadership back.
	resignInterval = 5 * time.Second
	restartDelay   = 2 * time.Second
)

var errMembersChanged = errors.New("the embedded controller restarts, because the members of its quorum have changed")

// Voter is a running controller. The methods of a nil Voter do nothing.
type Voter struct {
	cfg        *conf.Broker
	clock      clock.Clock
	net        netw.Network
	log        *zap.Logger
	client     *remoting.Client
	group      *lifecycle.Group
	configured []conf.Peer
	isMaster   atomic.Pointer[func() bool]
	running    atomic.Pointer[controller.Server] // The controller that has been started last.

	id      string
	members []conf.Peer // Those that the controller was opened with.
	// emptied means that the folder had no raft log at the start, or that the quorum lists this
	// member under a renewed id of which the folder does not know.
	emptied bool
}

// Start runs the broker's controller, or returns nil if it has none. It must precede broker.New, so
// that the member votes during recovery. Stop must follow the broker's end, for its hand-over.
func Start(cfg *conf.Broker, clk clock.Clock, log *zap.Logger) (*Voter, error) {
	return StartIn(nil, cfg, clk, log)
}

// StartIn is Start in a network that replaces the machine's.
func StartIn(n netw.Network, cfg *conf.Broker, clk clock.Clock, log *zap.Logger) (*Voter, error) {
	if !cfg.EnableDLegerCommitLog {
		return nil, nil
	}
	v := &Voter{cfg: cfg, clock: clk, net: n, log: log.Named("quorum")}
	v.configured, _ = conf.Peers(cfg.DLegerPeers) // Validated when it was loaded.
	tls, err := remoting.NewTLS(cfg.TLS, vfs.OS{}, clk, v.log)
	if err := errors.Join(err, dledger.CheckStore(vfs.OS{}, cfg)); err != nil {
		return nil, err
	}
	id, err := vfs.OS{}.ReadFile(v.path("member-id"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	v.id = cmp.Or(string(id), cfg.DLegerSelfId)
	if memberName(v.id) != memberName(cfg.DLegerSelfId) {
		return nil, fmt.Errorf("dLegerSelfId=%s contradicts storePathRootDir, which holds the store of the member %q",
			cfg.DLegerSelfId, v.id)
	}
	_, err = vfs.OS{}.Stat(v.path("raft.db"))
	v.emptied = errors.Is(err, fs.ErrNotExist)
	tls.UseNetwork(n)
	v.client = tls.NewClient(nil)
	v.client.ExtendWith(v.addPass)
	v.group = lifecycle.New(context.Background())
	v.group.Go("certificates", tls.Run)
	s, err := v.open(v.group.Context())
	if err != nil {
		v.Stop()
		return nil, fmt.Errorf("member %s of dLegerPeers: %w", cfg.DLegerSelfId, err)
	}
	v.group.Go("quorum", func(ctx context.Context) error {
		v.supervise(ctx, s)
		return nil
	})
	return v, nil
}

// AvoidLeading passes the quorum's leadership on while isMaster returns true. The loss of the
// master then needs no raft election.
func (v *Voter) AvoidLeading(isMaster func() bool) {
	if v != nil {
		v.isMaster.Store(&isMaster)
	}
}

// Stop ends the controller.
func (v *Voter) Stop() {
	if v != nil {
		_ = v.group.Stop() // supervise logs the errors.
		v.client.Close()
	}
}

// addPass lets a new member ask to join a quorum whose brokers have users. Its own broker teaches it the pass.
func (v *Voter) addPass(rc code.Request, h header.Appender) header.Appender {
	if s := v.running.Load(); s != nil {
		return s.AddPass(rc, h)
	}
	return h
}

func (v *Voter) path(name string) string {
	return filepath.Join(v.cfg.StorePathRootDir, "quorum", name)
}

func (v *Voter) quorumName() string { return cmp.Or(v.cfg.DLegerGroup, v.cfg.BrokerName) }

func (v *Voter) open(ctx context.Context) (*controller.Server, error) {
	_, current := v.survey(ctx)
	if id := formerID(current, v.id); id != "" && v.emptied {
		if err := v.setID(id); err != nil {
			return nil, err
		}
	}
	v.members = wantedMembers(v.configured, current, v.id)
	var shared []string
	for _, k := range conf.Keys(&conf.Controller{}) {
		if k.Group != "Metrics" && k.Group != "Quorum" {
			shared = append(shared, k.Name)
		}
	}
	keys := conf.Values(v.cfg, shared)
	keys["controllerDLegerGroup"], keys["controllerStorePath"] = v.quorumName(), v.path("")
	keys["controllerDLegerSelfId"], keys["controllerDLegerPeers"] = v.id, cluster.FormatPeers(v.members)
	keys["configStorePath"] = ""
	cfg, _, err := conf.Load[conf.Controller]("", keys, nil)
	if err != nil {
		return nil, err
	}
	return controller.New(cfg, controller.Options{Log: v.log, Clock: v.clock, FS: vfs.OS{}, Net: v.net})
}

// supervise runs the controller, and opens it again after a failure. The broker serves meanwhile.
func (v *Voter) supervise(ctx context.Context, s *controller.Server) {
	for err := v.run(ctx, s); ctx.Err() == nil; {
		if err != nil && !errors.Is(err, errMembersChanged) {
			v.log.Error("this broker's embedded controller has failed, and does not vote until it has started again",
				zap.Error(err))
			select {
			case <-ctx.Done():
				return
			case <-time.After(restartDelay):
			}
		}
		if s, err = v.open(ctx); err == nil {
			err = v.run(ctx, s)
		}
	}
}

func (v *Voter) setID(id string) error {
	err := vfs.OS{}.MkdirAll(v.path(""))
	if err == nil {
		err = vfs.OS{}.WriteFileAtomic(v.path("member-id"), []byte(id))
	}
	if err == nil {
		v.id = id
	}
	return err
}

func (v *Voter) run(ctx context.Context, s *controller.Server) error {
	v.running.Store(s)
	s.AwaitCandidates(len(v.configured))
	g := lifecycle.New(ctx)
	g.Go("controller", s.Run)
	g.Go("membership", func(ctx context.Context) error { return v.watch(ctx, s) })
	<-g.Context().Done()
	return g.Stop()
}

func (v *Voter) watch(ctx context.Context, s *controller.Server) error {
	var resigned time.Time
	for range lifecycle.Ticks(ctx, clock.Real{}, checkInterval, nil) {
		isMaster := v.isMaster.Load()
		switch {
		case !s.HasElected(v.cfg.BrokerName):
			running, current := v.survey(ctx)
			s.AwaitCandidates(running)
			if current == nil || s.Status().Term > 0 {
				continue
			}
			if err := v.join(ctx, current); err != nil {
				return err
			}
		case s.Status().Leading && isMaster != nil && (*isMaster)() && time.Since(resigned) > resignInterval:
			s.Resign(ctx)
			resigned = time.Now()
		}
	}
	return nil
}

// join takes a controller without a log one step towards membership in a running quorum.
func (v *Voter) join(ctx context.Context, current []conf.Peer) error {
	if formerID(current, v.id) != "" {
		v.emptied = true
		return errMembersChanged
	}
	switch {
	case !slices.Equal(wantedMembers(v.configured, current, v.id), v.members):
		return errMembersChanged
	case !slices.ContainsFunc(current, func(p conf.Peer) bool { return p.ID == v.id }):
		return v.requestMembers(ctx, current)
	}
	return nil
}
