package namesrv

import (
	"errors"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// worldChanged publishes a configuration on which routes depend.
func (s *Server) worldChanged() {
	s.change(func(*RouteTable) Effects { return Effects{Brokers: true} })
}

func (s *Server) putKV(r *remoting.Request, h *header.PutKVConfigRequest) error {
	if h.Namespace == "" || h.Key == "" {
		return code.New(code.SystemError, "namespace or key is null")
	}
	if h.Namespace == drainNamespace {
		return errDrainNamespace
	}
	old := s.readNamespace(h.Namespace)[h.Key]
	if err := s.kv.put(h.Namespace, h.Key, h.Value); err != nil {
		return err
	}
	s.auditKV(r, h.Namespace, h.Key, old, h.Value)
	s.kvChanged(h.Namespace)
	return r.OK(nil, nil)
}

func (s *Server) deleteKV(r *remoting.Request, h *header.DeleteKVConfigRequest) error {
	if h.Namespace == "" || h.Key == "" {
		return code.New(code.SystemError, "namespace or key is null")
	}
	if h.Namespace == drainNamespace {
		return errDrainNamespace
	}
	old := s.readNamespace(h.Namespace)[h.Key]
	if h.Namespace == routeext.DepartedNamespace {
		s.roster.departed.forget(h.Key)
		s.roster.changed.Send()
		s.change(func(t *RouteTable) Effects { return t.forgetAbsent(h.Key) })
		s.change(func(t *RouteTable) Effects { return t.forgetOwnerAddrs(h.Key) })
	}
	if err := s.kv.delete(h.Namespace, h.Key); err != nil {
		return err
	}
	s.auditKV(r, h.Namespace, h.Key, old, "")
	s.kvChanged(h.Namespace)
	return r.OK(nil, nil)
}

func (s *Server) kvChanged(namespace string) {
	if namespace == orderNamespace || namespace == routeext.HoldNamespace {
		s.worldChanged()
	}
}

func (s *Server) getKV(r *remoting.Request, h *header.GetKVConfigRequest) error {
	value, ok := s.readNamespace(h.Namespace)[h.Key]
	if !ok {
		return code.New(code.QueryNotFound, "No config item, Namespace: %.255s Key: %.255s", h.Namespace, h.Key)
	}
	return r.OK(&header.GetKVConfigResponse{Value: value}, nil)
}

func (s *Server) listKV(r *remoting.Request, h *header.GetKVListByNamespaceRequest) error {
	table := s.readNamespace(h.Namespace)
	if table == nil {
		return code.New(code.QueryNotFound, "No config item, Namespace: %.255s", h.Namespace)
	}
	return r.OK(nil, fastjson.Marshal(&body.KVTable{Table: table}))
}

func (s *Server) getConfig(r *remoting.Request) error { return r.OK(nil, s.editor.Text()) }

// updateConfig serves UPDATE_NAMESRV_CONFIG. The remark names the keys that are not in force.
func (s *Server) updateConfig(r *remoting.Request) error {
	outcome, err := s.editor.Update(r.Body)
	switch {
	case errors.Is(err, conf.ErrDenied):
		return code.New(code.NoPermission, "Can not update config in black list.")
	case errors.Is(err, conf.ErrNotSaved):
		return err
	case err != nil:
		return code.New(code.InvalidParameter, "%v", err)
	}
	peer := zap.String("peer", r.Conn.RemoteAddr())
	if len(outcome.Applied) > 0 {
		s.worldChanged()
		s.log.Info("configuration changed", zap.Strings("keys", outcome.Applied), peer)
	}
	if remark := outcome.Remark(); remark != "" {
		s.log.Warn("some updated keys are not in force; the detail says why", zap.String("detail", remark), peer)
	}
	r.Reply(code.Success, outcome.Remark(), nil, nil)
	return nil
}

// validateConfig refuses a configuration that the server cannot start with.
func validateConfig(cfg *conf.Namesrv) error {
	if cfg.ClusterTest {
		return errors.New("clusterTest is not supported: the name server cannot fetch routes from another environment")
	}
	return nil
}

// errDisabled answers requests that the configuration switches off.
var errDisabled = code.New(code.SystemError, "disable")

func (s *Server) allTopics(r *remoting.Request) error {
	return s.listTopics(r, s.cfg.Load().EnableAllTopicList, (*RouteTable).AllTopics)
}

func (s *Server) topicsByCluster(r *remoting.Request, h *header.GetTopicsByClusterRequest) error {
	return s.listTopics(r, s.cfg.Load().EnableTopicList, func(t *RouteTable) []string { return t.TopicsByCluster(h.Cluster) })
}

func (s *Server) topicsByFlag(match func(flag int32) bool) func(*remoting.Request) error {
	return func(r *remoting.Request) error {
		return s.listTopics(r, s.cfg.Load().EnableTopicList, func(t *RouteTable) []string { return t.TopicsByFlag(match) })
	}
}

func (s *Server) listTopics(r *remoting.Request, enabled bool, list func(*RouteTable) []string) error {
	if !enabled {
		return errDisabled
	}
	mark := s.roster.mark(nil)
	s.mu.Lock()
	topics := list(s.table)
	s.mu.Unlock()
	return paging.Reply(r, mark, topics, paging.Name, func(page []string) any {
		return &body.TopicList{TopicList: page}
	})
}

func (l *listener) systemTopics(r *remoting.Request) error {
	mark := l.roster.mark(nil)
	list := systemTopics(l.world().brokers)
	return r.OK(mark, fastjson.Marshal(&list))
}
