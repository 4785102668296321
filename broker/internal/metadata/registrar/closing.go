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

// closings lists the topics that one name server's notes take from this broker. See package closing. Each name
// server gets its registrations by its own notes, so one that is out of reach decides nothing.
type closings struct {
	// own has the topics whose notes name this group, each with whether its note is in force. It is never nil.
	// It is replaced under nameServer.mu, which also guards changes.
	own     atomic.Pointer[map[string]bool]
	changes int64       // The number of changes of own.
	running atomic.Bool // A call of closeQueues has not returned.
}

// newRequestLocked is Registrar.newRequest, without writable queues for the topics that have moved away.
// That needs no write to the log, so it also works in a group that is full or short of replicas.
func (s *nameServer) newRequestLocked(role Role, read func() []*body.TopicConfig) *request {
	req := s.r.newRequest(role, read)
	req.refusedFor = s.r.opts.Refusals.Owner(s.addr, req.claimant())
	req.version.Counter += s.closings.changes // A name server skips the topics of a version that it knows.
	for name, inForce := range *s.closings.own.Load() {
		if t, has := req.topics[name]; has && inForce {
			t.Perm &^= rocketmq.PermWrite
			req.topics[name] = t
		}
	}
	return req
}

// followNotes follows a heartbeat. mayExist is false if the name server has said that it has no note.
func (s *nameServer) followNotes(role Role, mayExist bool) {
	registered := *s.closings.own.Load()
	if !mayExist && len(registered) == 0 {
		return
	}
	own, err := s.readNotes(role, s.r.opts.Config().SendHeartbeatTimeoutMillis)
	if err == nil && !maps.Equal(own, registered) { // After a failure, the next heartbeat asks again.
		s.registerAll()
	}
}

// takeNotesLocked reads the notes for a registration. After an error they are as before.
func (s *nameServer) takeNotesLocked(role Role) error {
	own, err := s.readNotes(role, s.r.opts.Config().RegisterBrokerTimeoutMills)
	if err == nil && !maps.Equal(own, *s.closings.own.Swap(&own)) {
		s.closings.changes++
		s.log.Info("the notes of topics whose sends have moved away have changed", zap.Any("readOnly", own))
	}
	return err
}

// readNotes acts on the name server's notes, and returns those of this group in the form of closings.own.
func (s *nameServer) readNotes(role Role, timeoutMs int32) (map[string]bool, error) {
	cfg := s.r.opts.Config()
	c := cluster.Via(s.r.opts.Client, millis(timeoutMs), s.addr)
	list, err := cluster.Body[body.KVTable](c.Lookup(s.r.ctx, cluster.Request{
		Code: code.GetKVListByNamespace, Header: &header.GetKVListByNamespaceRequest{Namespace: closing.Namespace},
	}))
	if cluster.Code(err) == code.QueryNotFound {
		list = &body.KVTable{}
	} else if err != nil {
		return nil, err
	}
	isMaster := role.ID == 0 && role.Active
	own := map[string]bool{}
	var due []closing.Marker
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
			return nil, err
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
	return own, nil
}

// closeQueues makes the queues read-only in the log, and then deletes their notes. After a failure the notes
// stay, so castor status shows them and the next heartbeat tries again.
func (s *nameServer) closeQueues(c *cluster.Client, notes []closing.Marker) {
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
