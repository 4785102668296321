package controller

import (
	"github.com/castor-mq/castor/internal/auth/superuser"
	"github.com/castor-mq/castor/remoting/code"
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
		Codes: []code.Request{
			code.ControllerElectMaster, code.CleanBrokerData, code.GetControllerConfig, code.UpdateControllerConfig,
			code.DismissConflicts,
		},
		TLS: s.tls, Transport: s.client, Brokers: s.brokerAddrs, Lane: superuser.NewLane(),
	}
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
