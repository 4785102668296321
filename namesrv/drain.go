package namesrv

import (
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// drainNamespace is the key-value namespace that stores drains: one key per broker name, with the
// value "true". Clients may read it. The handlers run on the admin lane, like all key-value writes.
const drainNamespace = "CASTOR_DRAINED_BROKERS"

var errDrainNamespace = code.New(code.NoPermission, "use wipeWritePerm and addWritePerm to change %s", drainNamespace)

// restoreDrains loads the stored drains. It is called before any broker can register.
func (s *Server) restoreDrains() {
	for name := range s.kv.namespace(drainNamespace) {
		s.table.wiped[name] = true
		s.log.Warn("the broker's write permission stays wiped until addWritePerm", zap.String("broker", name))
	}
}

// wipeWrite drains a known broker name. The drain takes effect even if it cannot be stored, since
// name servers may run on a read-only file system.
func (s *Server) wipeWrite(r *remoting.Request, h *header.WipeWritePermOfBrokerRequest) error {
	topics := 0
	drained := false
	remark := ""
	s.change(func(t *RouteTable) (fx Effects) {
		topics, fx = t.WipeWrite(h.BrokerName)
		drained = t.wiped[h.BrokerName]
		return fx
	})
	if drained {
		s.audit(r, "write permission wiped", zap.String("broker", h.BrokerName), zap.Int("topics", topics))
		if err := s.kv.put(drainNamespace, h.BrokerName, "true"); err != nil {
			s.log.Warn("cannot store the wiped write permission; it will not survive a restart of the name server",
				zap.String("broker", h.BrokerName), zap.Error(err))
			remark = "the wiped write permission will not survive a restart of the name server: " + err.Error()
		} else if topics == 0 {
			remark = "the write permission is wiped, but the broker has no topics registered"
		}
	}
	r.Reply(code.Success, remark, &header.WipeWritePermOfBrokerResponse{WipeTopicCount: int32(topics)}, nil)
	return nil
}

// addWrite ends a drain. It updates the file first, so that a restart cannot bring the drain back.
func (s *Server) addWrite(r *remoting.Request, h *header.AddWritePermOfBrokerRequest) error {
	if err := s.kv.delete(drainNamespace, h.BrokerName); err != nil {
		return err
	}
	topics := 0
	wasDrained := false
	remark := ""
	s.change(func(t *RouteTable) (fx Effects) {
		wasDrained = t.wiped[h.BrokerName]
		topics, fx = t.AddWrite(h.BrokerName)
		return fx
	})
	if wasDrained {
		s.audit(r, "write permission given back", zap.String("broker", h.BrokerName), zap.Int("topics", topics))
		if topics == 0 {
			remark = "the write permission is restored, but the broker has no topics registered"
		}
	}
	r.Reply(code.Success, remark, &header.AddWritePermOfBrokerResponse{AddTopicCount: int32(topics)}, nil)
	return nil
}

// endRetirement forgets that a name was retired, so that alerts cover the new group that has it.
func (s *Server) endRetirement(name string) {
	if err := s.kv.delete(routeext.RetiredNamespace, name); err != nil {
		s.log.Warn("cannot remove a new broker group's name from the retired ones; alerts still ignore the group",
			zap.String("broker", name), zap.Error(err))
	}
}
