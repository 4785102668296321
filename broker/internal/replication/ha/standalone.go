package ha

import (
	"context"
	"net/netip"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/remoting/code"
)

var errNoControllers = code.New(code.SystemError, "this broker has no controllers")

// Standalone is the Mode of a broker without replicas.
type Standalone struct{ *roles }

// Start begins the only term.
func (s *Standalone) Start() error {
	if err := s.raiseNewStore(); err != nil {
		return err
	}
	if err := s.cfg.Store.CompleteJavaImport(context.Background()); err != nil {
		return err
	}
	s.begin(replica.Role{}, true).term.Start()
	return s.cfg.Bootstrap()
}

// Run waits until ctx ends.
func (*Standalone) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Leave does nothing, because there is no replica to hand over to.
func (*Standalone) Leave(func() bool) {}

// Assigned returns the zero role.
func (*Standalone) Assigned() replica.Role { return replica.Role{} }

// BrokerID returns the configured id.
func (s *Standalone) BrokerID() (int64, bool) { return s.cfg.Conf().BrokerId, true }

// ReplicaID returns 0.
func (*Standalone) ReplicaID() int64 { return 0 }

// CheckSend always succeeds.
func (*Standalone) CheckSend() error { return nil }

// CheckAck always succeeds.
func (*Standalone) CheckAck() error { return nil }

// CheckHealth reports the health of the store.
func (s *Standalone) CheckHealth() error { return s.cfg.Store.Ill() }

// CheckGroup always succeeds, because no other replica could contradict the store.
func (*Standalone) CheckGroup() error { return nil }

// Replicated returns false.
func (*Standalone) Replicated() bool { return false }

// Status describes a master without replicas.
func (s *Standalone) Status() Status {
	return Status{Status: replica.Status{Master: true, Enough: true}, Guarantee: localGuarantee(s.cfg.Conf())}
}

// HAAddr returns the configured address, which name servers expect although it is not bound.
func (s *Standalone) HAAddr() string {
	c := s.cfg.Conf()
	return joinHostPort(c.BrokerIP2, int(c.HaListenPort))
}

// HasReplicaAt returns false.
func (*Standalone) HasReplicaAt(netip.Addr) bool { return false }

// HearsMaster returns false.
func (*Standalone) HearsMaster() bool { return false }

// RefreshRole fails, because there are no controllers.
func (*Standalone) RefreshRole() error { return errNoControllers }

// PrepareHandOver refuses the request.
func (*Standalone) PrepareHandOver(int32, int64) error { return errNoControllers }
