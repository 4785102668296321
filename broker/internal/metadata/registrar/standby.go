package registrar

import (
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// With standbyRoute, routes show a second broker name with one write queue per topic. A producer
// that cannot reach the master retries under that name, and the replica there forwards the send.
// Castor's name server derives the name from the group's registrations. With any other name
// server, the standby registers it as if it were a master.

const (
	// standbyLinger is how long a former standby keeps the name, so that its successor can take it
	// over without a gap.
	standbyLinger = 2 * time.Second
	// standbyRepeat is how long a new standby repeats its registration with every heartbeat. A
	// late registration of its predecessor may have replaced it without notice.
	standbyRepeat = 2 * standbyLinger
)

// StandbyID returns the replica that serves the standby name: the lowest id in the SyncStateSet
// besides the master, or else the master. It returns 0 while there is no master.
func StandbyID(master int64, syncStateSet []int64) int64 {
	standby := master
	for _, id := range syncStateSet {
		isLowest := standby == master || id < standby
		if master != 0 && id != master && isLowest {
			standby = id
		}
	}
	return standby
}

// hasStandbyQueue excludes ordered topics and those that ordinary producers do not send to.
func (r *Registrar) hasStandbyQueue(t *body.TopicConfig) bool {
	name := t.TopicName
	if t.Order || t.Attributes["message.type"] == "FIFO" {
		return false
	}
	if message.IsRetryTopic(name) || strings.HasPrefix(name, message.DLQPrefix) {
		return false
	}
	return name == rocketmq.AutoCreateTopic || !r.opts.IsSystemTopic(name)
}

// standbyRegistration is the state of the standby name at a name server that does not derive it.
type standbyRegistration struct {
	chosen     bool      // This broker is the standby.
	since      time.Time // When chosen last changed.
	registered bool
	current    bool             // The name was registered after the broker's own name.
	version    body.DataVersion // The version of the registered topics.
}

// syncStandby registers or unregisters the standby name if the role or the topics have changed.
func (s *nameServer) syncStandby() {
	if !s.r.opts.Config().StandbyRoute || s.accepted.Load() == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	state := &s.standby
	role := s.r.opts.Role()
	now := s.r.opts.Clock.Now()
	if chosen := role.IsStandby() && !s.extended; role.StandbyID != 0 && chosen != state.chosen {
		state.chosen = chosen
		state.since = now
	}
	version := s.r.opts.TopicsVersion()
	age := now.Sub(state.since)
	isDue := !state.current || state.version != version || age < standbyRepeat
	switch {
	case state.chosen && isDue:
		_, err := s.sendLocked(standbyRequest(s.newRequestLocked(role, s.r.opts.Topics.Topics)))
		state.registered = true
		state.current = err == nil
		state.version = version
		if err != nil && s.r.ctx.Err() == nil {
			s.log.Warn("the standby route, by which producers retry at this replica when the master is unreachable, "+
				"could not be registered with a name server; retrying with the next heartbeat",
				zap.Error(err))
		}
	case !state.chosen && state.registered && age >= standbyLinger:
		s.unregisterStandbyLocked()
		s.registerAllLocked() // Java's name server has dropped the address, not only the name.
	}
}

func (s *nameServer) unregisterStandbyLocked() {
	if s.standby.registered {
		s.standby.registered = false
		s.unregisterName(s.r.opts.Config().BrokerName+routeext.StandbySuffix, s.brokerAddr, 0)
	}
}

// standbyRequest converts the registration of all topics to that of the standby name.
func standbyRequest(own *request) *request {
	req := &request{RegisterBrokerRequest: own.RegisterBrokerRequest, complete: true, version: own.version}
	req.BrokerName = own.BrokerName + routeext.StandbySuffix
	req.BrokerID = 0
	req.version.Timestamp++ // Java's name server keeps one version per address.
	// Java's name server refuses a first registration with a single topic.
	req.topics = map[string]body.TopicConfig{}
	for _, name := range []string{rocketmq.SelfTestTopic, rocketmq.OffsetMovedTopic} {
		req.topics[name] = body.TopicConfig{TopicName: name, TopicFilterType: "SINGLE_TAG"}
	}
	for name, t := range own.topics {
		entry := body.TopicConfig{TopicName: name, TopicFilterType: t.TopicFilterType, TopicSysFlag: t.TopicSysFlag}
		if t.Attributes[routeext.StandbyAttribute] != "" {
			entry.Perm, entry.ReadQueueNums, entry.WriteQueueNums =
				routeext.StandbyQueues(name, t.Perm, t.WriteQueueNums)
		} else if !t.Order { // An empty entry removes the queue of a topic that has become ordered.
			continue
		}
		req.topics[name] = entry
	}
	return req
}
