package namesrv

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/auth/pass"
	"github.com/castor-mq/castor/internal/auth/superuser"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// membersSuffix follows kvConfigPath in the name of the folder of package pass.
const membersSuffix = ".membership"

// isPublic reports whether clients may send a request. Every other request, including any that is
// added to the route table later, is reserved for members of the cluster, or passes the gate.
func isPublic(c code.Request) bool {
	switch c {
	case code.GetRouteInfoByTopic, code.GetBrokerClusterInfo, code.GetBrokerMemberGroup,
		code.GetKVConfig, code.GetKVListByNamespace,
		code.GetAllTopicListFromNameserver, code.GetTopicsByCluster, code.GetSystemTopicListFromNS,
		code.GetUnitTopicList, code.GetHasUnitSubTopicList, code.GetHasUnitSubUnunitTopicList:
		return true
	}
	return false
}

func (s *Server) admits(c code.Request) bool { return isPublic(c) || s.gate.Decides(c) }

// newGate returns the gate for the requests of Apache RocketMQ's tools. Run gives it its transport.
func (s *Server) newGate() *superuser.Gate {
	folder := s.cfg.Load().KvConfigPath + membersSuffix
	return &superuser.Gate{
		IsPublic: isPublic, Members: pass.OpenKeeper(s.fs, folder, s.tls.Permissive(), s.clock, s.log),
		Codes: []code.Request{
			code.DeleteTopicInNamesrv, code.WipeWritePermOfBroker, code.AddWritePermOfBroker,
			code.PutKVConfig, code.DeleteKVConfig, code.GetNamesrvConfig, code.UpdateNamesrvConfig,
			code.DismissConflicts, code.AssignBrokerName,
		},
		TLS: s.tls, Brokers: s.brokerAddrs, IsDone: s.deletesNothing, Lane: superuser.NewLane(),
	}
}

// brokerAddrs returns the registered brokers. Without any, it returns those that wait for a name, so that a super
// user can assign it. They have proved their membership too.
func (s *Server) brokerAddrs() (addrs []string) {
	for _, b := range s.view.world.Load().brokers {
		addrs = slices.AppendSeq(addrs, maps.Values(b.BrokerAddrs))
	}
	if len(addrs) == 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		addrs = s.table.refusedAddrs(s.clock.Now())
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// deletesNothing reports whether r is one of the two requests with which a tool ends the deletion of a topic,
// and has nothing left to delete.
func (s *Server) deletesNothing(r *remoting.Request) bool {
	switch code.Request(r.Code) {
	case code.DeleteTopicInNamesrv:
		return s.namesUnroutedTopic(r)
	case code.DeleteKVConfig:
		return s.namesAbsentOrderList(r)
	}
	return false
}

// namesAbsentOrderList reports whether r names the fixed list of queues of a topic that has none.
func (s *Server) namesAbsentOrderList(r *remoting.Request) bool {
	namespace, _ := r.Ext("namespace")
	topic, _ := r.Ext("key")
	_, exists := s.readNamespace(orderNamespace)[topic]
	return namespace == orderNamespace && topic != "" && !exists
}

// namesUnroutedTopic reports whether r names a topic that no broker of its cluster registers. A tool
// deletes the topic at the brokers just before, so this waits briefly for their registrations.
func (s *Server) namesUnroutedTopic(r *remoting.Request) bool {
	const timeout, pause = time.Second, 20 * time.Millisecond
	topic, _ := r.Ext("topic")
	cluster, _ := r.Ext("clusterName")
	if topic == "" {
		return false
	}
	for s.isRouted(topic, cluster) {
		if r.Age() > timeout {
			return false
		}
		time.Sleep(pause)
	}
	return true
}

// isRouted reports whether a topic has queues in a cluster, or in any if that is empty.
func (s *Server) isRouted(topic, cluster string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.table.topics[topic]; t != nil {
		for _, q := range t.Queues {
			if cluster == "" || s.table.groups[q.BrokerName].cluster == cluster {
				return true
			}
		}
	}
	return false
}
