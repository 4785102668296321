package ha

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/identity"
)

// masterCheckInterval is how often a slave checks whether its master is there.
const masterCheckInterval = 100 * time.Millisecond

// Slave is the Mode of brokerRole=SLAVE. It finds its master through the name servers and forwards
// writes to it. While the master is away, its Role says so and it serves consumers alone.
type Slave struct {
	Standalone
	node *replica.FixedSlave
	// isNew is set if the log was empty at the start. It is also empty for a moment when a snapshot replaces it.
	isNew bool

	followed atomic.Bool // This log has agreed with a master's since the start.
	gone     atomic.Bool // See MasterGone.
	// These describe the master that has last answered. mismatch is nil unless its log has another origin.
	mismatch    atomic.Pointer[mismatch]
	masterGroup atomic.Uint64

	// These fields belong to Run.
	group      map[int64]string // The last answer of the name servers; nil if there was none.
	isCutOff   bool             // Most name servers were out of reach then, and may list a master.
	masterAddr string           // The master's last known address.
	follower   *lifecycle.Group // Nil unless the log is being followed.

	mu          longlock.Mutex   // Guards changes of role and the fields below.
	escape      *lifecycle.Group // Runs while this slave acts.
	pausedUntil time.Time        // This slave does not act before that time.
	handedBack  int64            // The bytes of progress that the master was sent.
	failure     error            // The store could not return to the state of its log.
}

func newSlave(cfg Config) (_ Mode, err error) {
	s := &Slave{Standalone: Standalone{newRoles(cfg)}, isNew: cfg.Store.Log.End() == 0}
	node := s.fixedNodeConfig()
	node.HAAddr = s.findPort
	node.OtherOrigin = func() bool { return s.mismatch.Load() != nil }
	s.loadGroup()
	s.node, err = replica.NewFixedSlave(node, cfg.Store, cfg.FS, cfg.Log.Named("replica"))
	if err != nil {
		return nil, err
	}
	return s, nil
}

// findPort returns the replication port of the master at addr, after it has compared the two logs.
func (s *Slave) findPort(ctx context.Context, addr string) (port string, err error) {
	port = s.cfg.Conf().HaMasterAddress
	if port == "" {
		port, err = s.fetchHAAddr(ctx, addr)
	}
	if err != nil {
		return "", err
	}
	if s.isNew {
		s.cfg.Joins(s.cfg.Conf().BrokerId)
	}
	s.checkOrigin(ctx, addr)
	return port, nil
}

// Start dispatches the whole local log.
func (s *Slave) Start() error {
	if s.cfg.Store.Log.End() > 0 {
		s.probation.begin()
	}
	s.cfg.Store.Advance()
	return nil
}

// Run implements Mode.
func (s *Slave) Run(ctx context.Context) (err error) {
	defer func() {
		s.unfollow()
		s.mu.Lock()
		defer s.mu.Unlock()
		err = errors.Join(err, s.stopActingLocked())
	}()
	var asked time.Time
	for {
		if err := s.cfg.Store.Log.Poisoned(); err != nil {
			return fmt.Errorf("this slave cannot write its log: %w", err)
		}
		if time.Since(asked) >= millis(s.cfg.Conf().SyncBrokerMemberGroupPeriod) {
			s.findMaster(ctx)
			asked = time.Now()
		}
		if err := s.step(ctx); err != nil || !clock.Sleep(ctx, clock.Real{}, masterCheckInterval) {
			return err
		}
	}
}

// findMaster asks the name servers. A master that they no longer list is still followed.
func (s *Slave) findMaster(ctx context.Context) {
	keys := s.cfg.Conf()
	names := s.nameServers()
	// The registrar reports name servers that do not answer.
	group, reached, _ := names.MembersAndReach(ctx, keys.BrokerClusterName, keys.BrokerName)
	s.group = group
	s.isCutOff = 2*reached < len(names.NameServers)
	if addr := s.group[0]; addr != "" && addr != s.masterAddr && addr != s.cfg.Addr {
		s.unfollow()
		s.masterAddr = addr
	}
}

// step brings the role in line with the state of the master.
func (s *Slave) step(ctx context.Context) error {
	if s.node.Hears() { // With haMasterAddress, no origins may have been compared.
		s.cfg.Marks.Settle()
	}
	absence := s.askMaster(ctx)
	present := absence == nil
	if ctx.Err() != nil {
		return nil
	}
	isUnlisted := len(s.group) > 0 && s.group[0] == "" && !s.isCutOff
	isDown := isUnlisted || errors.Is(absence, syscall.ECONNREFUSED)
	s.gone.Store(!present && isDown)
	s.mu.Lock()
	defer s.mu.Unlock()
	if present {
		s.pausedUntil = time.Time{}
	} else if s.failure == nil && s.checkStore() == nil && s.shouldAct() {
		s.actLocked(ctx)
		return nil
	}
	if err := s.stopActingLocked(); err != nil {
		return err
	}
	s.follow(ctx)
	switch role := s.Role(); {
	case present && role.MasterAddr != s.masterAddr:
		s.cfg.Log.Info("this slave has reached its master",
			event.MasterFound.Field(), zap.String("address", s.masterAddr))
		s.begin(replica.Role{Master: replica.FixedMasterID, MasterAddr: s.masterAddr}, false)
		s.notify()
	case !present && !role.MasterAway:
		s.cfg.Log.Warn("the master is away: this slave serves consumers and refuses sends",
			event.MasterAway.Field(), zap.String("address", s.masterAddr))
		s.enter(&Role{MasterAway: true})
		s.notify()
	}
	return nil
}

var errUnknownMaster = errors.New("the name servers have not named a master")

// askMaster returns nil if the master answers.
func (s *Slave) askMaster(ctx context.Context) error {
	if s.masterAddr == "" {
		return errUnknownMaster
	}
	if s.node.Hears() {
		s.followed.Store(true)
		if id := s.masterGroup.Load(); id != identity.Unknown && s.mismatch.Load() == nil {
			s.cfg.Marks.Hold(id)
			s.saveGroup(id, s.masterAddr)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := s.fetchHAAddr(ctx, s.masterAddr)
	return err
}

// MasterGone reports whether the master is known to be down: its port is closed, or the name servers list
// the group without it. For that, half of them must be within reach. More cannot be asked for, because
// one of two usually shares the master's host.
func (s *Slave) MasterGone() bool { return s.gone.Load() }

func (s *Slave) follow(ctx context.Context) {
	if s.follower != nil {
		return
	}
	if addr := s.masterAddr; addr != "" || s.cfg.Conf().HaMasterAddress != "" {
		s.follower = lifecycle.New(ctx)
		s.follower.Go("replication", func(ctx context.Context) error { return s.node.Follow(ctx, addr) })
	}
}

func (s *Slave) unfollow() {
	if s.follower == nil {
		return
	}
	if err := s.follower.Stop(); err != nil {
		s.cfg.Log.Error("replication from the master has failed; it restarts when this slave next follows a master",
			zap.Error(err))
	}
	s.follower = nil
}

// Assigned returns the role in effect.
func (s *Slave) Assigned() replica.Role { return s.Role().Role }

// CheckHealth implements Mode.
func (s *Slave) CheckHealth() error {
	if m := s.mismatch.Load(); m != nil {
		return m.reason
	}
	return cmp.Or(s.cfg.Marks.Doubt(), s.node.Diverged(), s.cfg.Store.Ill())
}

// Replicated returns true.
func (*Slave) Replicated() bool { return true }

// HearsMaster implements Mode.
func (s *Slave) HearsMaster() bool { return s.node.Hears() }

// Status implements Mode.
func (s *Slave) Status() Status {
	status := s.node.Status()
	g := localGuarantee(s.cfg.Conf())
	status.Role = s.Assigned()
	g.Replicated = true
	g.FixedRoles = true
	waiting, escaped := s.cfg.Progress.Messages()
	return Status{
		Status: status, Guarantee: g, ReceivedBytes: s.node.Received(), JavaCopyMs: s.java.CurrentAsOf(),
		WaitingMessages: waiting, EscapedMessages: escaped,
	}
}
