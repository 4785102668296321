package registrar

import (
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
)

// registerTopics registers the present state of some topics, in the smallest form that the name server takes.
func (s *nameServer) registerTopics(names []string) {
	if !s.registerChange(names) {
		s.registerAll()
	}
}

// registerChange returns false if the name server needs the whole table.
func (s *nameServer) registerChange(names []string) (done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var deleted []string
	role := s.r.opts.Role()
	accepted := s.accepted.Load()
	req := s.newRequestLocked(role, func() (topics []*body.TopicConfig) {
		for _, name := range names {
			if t, ok := s.r.opts.Topics.Topic(name); ok {
				topics = append(topics, t)
			} else {
				deleted = append(deleted, name)
			}
		}
		return topics
	})
	if accepted == nil {
		return len(deleted) == 0 // All topics follow the next heartbeat.
	}
	if len(req.topics)+len(deleted) == 0 {
		return true
	}
	if s.takesChanges && *accepted == role {
		req.follows = routeext.TableVersion(s.sentVersion)
		req.deleted = strings.Join(deleted, routeext.TopicSeparator)
	}
	isActiveMaster := role.ID == 0 && role.Active
	canDelete := req.follows != "" && isActiveMaster && len(req.deleted) <= routeext.MaxDeletedBytes
	if len(deleted) > 0 && !canDelete {
		return false
	}
	if req.follows == "" && s.r.opts.Config().EnableSingleTopicRegister {
		return false // The name server may take these topics for the whole table.
	}
	reply, err := s.sendLocked(req)
	if err != nil {
		if s.r.ctx.Err() == nil {
			s.accepted.Store(nil)
			s.log.Warn("changed topics could not be registered with a name server; retrying after the next heartbeat",
				zap.Strings("topics", names), zap.Error(err))
		}
		return true
	}
	_, applied := reply.Ext(routeext.TableCurrent)
	return applied || req.follows == ""
}
