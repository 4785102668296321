package registrar

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	unregisterTimeout = time.Second
	// silentAfter is the number of unanswered heartbeats in a row from which a name server counts as silent.
	silentAfter = 3
)

// nameServer is the state of the registration with one name server.
type nameServer struct {
	r    *Registrar
	addr string
	log  *zap.Logger

	wake lifecycle.Signal
	due  atomic.Bool // A registration of all topics is scheduled.
	// accepted is the role that the name server knows. While it is nil, the next heartbeat is
	// followed by a registration of all topics.
	accepted atomic.Pointer[Role]
	refusal  atomic.Pointer[code.Error] // Why the name server has refused the last registration, or nil.
	id       atomic.Pointer[string]     // From the last answer to a heartbeat. See routeext.NameServer.
	isJava   atomic.Bool                // The last registration showed that it is not extended.
	begun    atomic.Int64               // The number of registrations of all topics that have begun.
	missed   atomic.Int64               // The number of heartbeats since the last that was answered.

	// mu is held from reading topics until the name server has answered. Otherwise an older table
	// could overtake a newer one and remove its topics. Stopping the registrar ends the request.
	mu         longlock.Mutex
	brokerAddr string // The address last registered; empty before the first registration.
	extended   bool   // The name server reads the fields of package routeext.
	standby    standbyRegistration
	mismatch   mismatch // As last logged.

	topics      int              // The number of topics in the last registration of all.
	sentVersion body.DataVersion // That of the last registration that succeeded.
	renewed     basis            // That of the last periodic registration.

	takesChanges bool // The name server answers with routeext.TableCurrent.

	closings closings
}

func newNameServer(r *Registrar, addr string) *nameServer {
	log := r.opts.Log.With(zap.String("nameServer", addr))
	s := &nameServer{r: r, addr: addr, log: log, wake: lifecycle.NewSignal()}
	s.closings.own.Store(&map[string]bool{})
	return s
}

// schedule asks run for a registration of all topics, or else for a heartbeat.
func (s *nameServer) schedule(register bool) {
	if register {
		s.due.Store(true)
	}
	s.wake.Send()
}

func (s *nameServer) run() {
	for {
		select {
		case <-s.r.ctx.Done():
			return
		case <-s.wake:
		}
		if s.due.Swap(false) {
			s.renew()
		} else {
			s.heartbeat()
		}
		s.syncStandby()
	}
}

// heartbeat renews the registration, and repeats it if the name server's copy is lost or outdated.
func (s *nameServer) heartbeat() {
	c := s.r.opts.Config()
	role := s.r.opts.Role()
	if !role.Known {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.withdrawLocked(role)
		return
	}
	h := header.BrokerHeartbeatRequest{
		ClusterName: c.BrokerClusterName, BrokerName: c.BrokerName, BrokerAddr: s.r.Addr(),
		BrokerID: header.Some(role.ID),
	}
	ctx, cancel := context.WithTimeout(s.r.ctx, millis(c.SendHeartbeatTimeoutMillis))
	defer cancel()
	fields := rocketmq.WithFields(&h, routeext.NameServersField, routeext.FormatNameServers(s.r.working()))
	rc := code.BrokerHeartbeat
	var version []byte
	if s.isJava.Load() {
		// Release 4 never answers a heartbeat, and release 5 does not say whether it knows the broker.
		// This request has the same fields, and renews the registration where that needs a heartbeat.
		rc = code.QueryDataVersion
		version = []byte("{}")
	}
	reply, err := s.r.opts.Client.Call(ctx, s.addr, rc, fields, version)
	if err != nil && cluster.Code(err) == 0 {
		s.missed.Add(1)
	} else {
		s.missed.Store(0)
	}
	if err != nil {
		s.refusal.Store(nil)
		if s.accepted.Swap(nil) != nil && s.r.ctx.Err() == nil {
			s.log.Warn("a name server does not answer the heartbeat; the broker registers again when it does",
				zap.Error(err))
		}
		return
	}
	id, _ := reply.Ext(routeext.IDField)
	others, _ := reply.Ext(routeext.NameServersField)
	s.id.Store(new(strings.Clone(id)))
	s.r.learned.add(routeext.ParseNameServers(others), c.BrokerIP1, s.r.opts.Clock.Now())
	registered, _ := reply.Ext("registered")
	isForgotten := rc == code.QueryDataVersion && len(reply.Body) == 0
	if accepted := s.accepted.Load(); registered == "false" || isForgotten || accepted == nil || *accepted != role {
		s.registerAll()
		return
	}
	_, hasNotes := reply.Ext(closing.PresentField)
	s.followNotes(role, hasNotes || s.isJava.Load())
}

// registerAll sends nothing if another call has read the topics since this one began. So a series of
// deletions does not send a large table once for each.
func (s *nameServer) registerAll() {
	before := s.begun.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begun.Load() == before {
		s.registerAllLocked()
	}
}

func (s *nameServer) registerAllLocked() {
	s.begun.Add(1)
	role := s.r.opts.Role()
	if !role.Known || s.r.ctx.Err() != nil {
		s.withdrawLocked(role)
		return
	}
	err := s.takeNotesLocked(role)
	req := s.newRequestLocked(role, s.r.opts.Topics.Topics)
	req.complete = role.ID != 0 || role.Active
	var reply *remoting.Reply
	// After a hang, the question can be lost with the old connection while a new one would take the registration.
	if isAnswered := err == nil || cluster.Code(err) != 0; isAnswered {
		reply, err = s.sendLocked(req)
	}
	refusal, _ := errors.AsType[*code.Error](err)
	s.refusal.Store(refusal)
	if err != nil {
		s.accepted.Store(nil)
		if s.r.ctx.Err() == nil {
			s.log.Warn("registration with a name server failed: clients that ask it do not find this broker; "+
				"check namesrvAddr and the network", zap.Error(err))
		}
		return
	}
	if s.brokerAddr != "" && s.brokerAddr != req.BrokerAddr {
		// Java's name server would close the connection when the former address expires.
		s.unregisterName(req.BrokerName, s.brokerAddr, role.ID)
	}
	s.brokerAddr = req.BrokerAddr
	s.topics = len(req.topics)
	_, s.extended = reply.Ext(routeext.Supported)
	s.isJava.Store(!s.extended)
	_, s.takesChanges = reply.Ext(routeext.TableCurrent)
	listenerNames, _ := reply.Ext(routeext.ListenerNames)
	s.warnOfNamesLocked(compareNames(req, listenerNames))
	s.standby.current = false
	if s.accepted.Swap(&role) != nil {
		return
	}
	s.log.Info("registered with a name server", zap.Int("topics", len(req.topics)))
	if req.groupAddr != "" && !s.extended {
		s.log.Warn("this name server ignores groupAddress and routes clients to the master's own address; " +
			"use a current Castor name server")
	}
}

// withdrawLocked takes a broker out of the routes whose store has turned out to be of another group.
func (s *nameServer) withdrawLocked(role Role) {
	if role.YieldsTo != 0 && s.accepted.Swap(nil) != nil {
		s.unregisterStandbyLocked()
		s.unregisterName(s.r.opts.Config().BrokerName, s.brokerAddr, role.ID)
	}
}

func (s *nameServer) unregister() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unregisterStandbyLocked()
	if role := s.r.opts.Role(); role.Known {
		s.unregisterName(s.r.opts.Config().BrokerName, s.r.Addr(), role.ID)
	}
}

func (s *nameServer) unregisterName(name, brokerAddr string, id int64) {
	ctx, cancel := context.WithTimeout(context.Background(), unregisterTimeout)
	defer cancel()
	h := header.UnRegisterBrokerRequest{
		ClusterName: s.r.opts.Config().BrokerClusterName, BrokerName: name, BrokerAddr: brokerAddr, BrokerID: id,
	}
	_, err := s.r.opts.Client.Call(ctx, s.addr, code.UnregisterBroker, &h, nil)
	if err != nil {
		s.log.Warn("could not unregister from a name server, which may keep this broker in its routes "+
			"until the registration expires", zap.String("name", name), zap.Error(err))
	}
}
