package controller

import (
	"github.com/castor-mq/castor/internal/auth/superuser"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// isPublic reports whether monitoring tools may send a request. Every other request, including any
// that is added to the route table later, is reserved for members of the cluster, or passes the gate.
func isPublic(c code.Request) bool {
	switch c {
	case code.ControllerGetMetadataInfo, code.ControllerGetReplicaInfo, code.ControllerGetSyncStateData,
		code.GetRecentElections:
		return true
	}
	return false
}

func (s *Server) admits(c code.Request) bool { return isPublic(c) || s.gate.Decides(c) }

// newGate returns the gate for the requests of Apache RocketMQ's tools.
func (s *Server) newGate() *superuser.Gate {
	return &superuser.Gate{
		IsPublic: isPublic, Members: s.passes,
		Codes: []code.Request{
			code.ControllerElectMaster, code.CleanBrokerData, code.GetControllerConfig, code.UpdateControllerConfig,
			code.DismissConflicts,
		},
		TLS: s.tls, Transport: s.client, Brokers: s.brokerAddrs, Lane: superuser.NewLane(),
	}
}

// AddPass adds what shows this controller's membership in a cluster without a secret. It suits
// remoting.Client.ExtendWith. The question of the gate must keep the fields that its caller has signed.
func (s *Server) AddPass(rc code.Request, h header.Appender) header.Appender {
	if rc == code.CheckSuperUser || isPublic(rc) || s.tls.MembershipEnforced() {
		return h
	}
	return s.passes.Pass().AddTo(h)
}

func (s *Server) brokerAddrs() (addrs []string) {
	s.node.view(func(st *State) {
		for _, g := range st.groups {
			for _, replica := range g.Replicas {
				addrs = append(addrs, replica.Addr)
			}
		}
	})
	return addrs
}
