package registrar

import (
	"maps"
	"slices"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// closings is what one name server's notes mean for this broker. See package closing. Each name server gets
// its registrations by its own notes, so one that is out of reach decides nothing.
type closings struct {
	// These are guarded by nameServer.mu.
	own     map[string]bool // The topics whose notes name this group, each with whether its note is in force.
	changes int64           // The number of changes of own.

	named   atomic.Bool // own is not empty.
	running atomic.Bool // A call of closeQueues has not returned.
}

// newRequestLocked is Registrar.newRequest, without writable queues for the topics that have moved away.
// That needs no write to the log, so it also works in a group that is full or short of replicas.
func (s *nameServer) newRequestLocked(role Role, read func() []*body.TopicConfig) *request {
	req := s.r.newRequest(role, read)
	req.version.Counter += s.closings.changes // A name server skips the topics of a version that it knows.
	for name, inForce := range s.closings.own {
		if t, has := req.topics[name]; has && inForce {
			t.Perm &^= rocketmq.PermWrite
			req.topics[name] = t
		}
	}
	return req
}

// followNotes follows a heartbeat. mayExist is false if the name server has said that it has no note.
func (s *nameServer) followNotes(role Role, mayExist bool) {
	if !mayExist && !s.closings.named.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// After a failure, the next heartbeat asks again.
	if changed, _ := s.readNotesLocked(role, s.r.opts.Config().SendHeartbeatTimeoutMillis); changed {
		s.registerAllLocked()
	}
}

// readNotesLocked acts on the name server's notes, and reports whether those of this group have changed.
// After an error they are as before.
func (s *nameServer) readNotesLocked(role Role, timeoutMs int32) (changed bool, _ error) {
	cfg := s.r.opts.Config()
	c := cluster.Via(s.r.opts.Client, millis(timeoutMs), s.addr)
	list, err := cluster.Body[body.KVTable](c.Lookup(s.r.ctx, cluster.Request{
		Code: code.GetKVListByNamespace, Header: &header.GetKVListByNamespaceRequest{Namespace: closing.Namespace},
	}))
	if cluster.Code(err) == code.QueryNotFound {
		list = &body.KVTable{}
	} else if err != nil {
		return false, err
	}
	isMaster := role.ID == 0 && role.Active
	own := map[string]bool{}
	var due []closing.Note
	for _, n := range closing.Parse(list.Table) {
		isOwn := n.Group == cfg.BrokerName
		isTarget := isMaster && slices.Contains(n.To, cfg.BrokerName)
		if !isOwn && !isTarget {
			continue
		}
		route, err := c.Route(s.r.ctx, n.Topic)
		switch {
		case cluster.Code(err) == code.TopicNotExist:
		case err != nil:
			return false, err
		case !isOwn:
			_ = n.Hide(s.r.ctx, c, route) // castor status reports the note until the queues are closed.
		case n.InForce(route):
			own[n.Topic] = true
			due = append(due, n)
		default:
			own[n.Topic] = false
		}
	}
	if isMaster && len(due) > 0 && s.closings.running.CompareAndSwap(false, true) {
		s.r.start(func() { s.closeQueues(c, due) })
	}
	if maps.Equal(own, s.closings.own) {
		return false, nil
	}
	if len(due) > 0 {
		s.log.Info("the sends of some topics have moved to other broker groups, so their queues become read-only",
			zap.Any("topics", due))
	}
	s.closings.own = own
	s.closings.changes++
	s.closings.named.Store(len(own) > 0)
	return true, nil
}

// closeQueues makes the queues read-only in the log, and then deletes their notes. After a failure the notes
// stay, so castor status shows them and the next heartbeat tries again.
func (s *nameServer) closeQueues(c *cluster.Client, notes []closing.Note) {
	defer s.closings.running.Store(false)
	for _, n := range notes {
		if stored, has := s.r.opts.Topics.Topic(n.Topic); has {
			t := *stored
			t.Perm &^= rocketmq.PermWrite
			t.Attributes = nil // They stay as they are.
			if s.r.opts.UpdateTopics([]body.TopicConfig{t}) != nil {
				continue
			}
		}
		h := &header.DeleteKVConfigRequest{Namespace: closing.Namespace, Key: n.Key()}
		_ = c.Do(s.r.ctx, s.addr, cluster.Request{Code: code.DeleteKVConfig, Header: h})
	}
}
