package controller

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Ext fields exchanged with Castor's brokers.
const (
	// fieldLevel is the highest level that a broker supports, in its requests and, as far as it was
	// recorded, in the answer to its registration. GET_REPLICA_INFO answers with the group's level.
	fieldLevel = "formatLevel"
	// fieldControllerID names the controller that answers a heartbeat.
	fieldControllerID = "controllerId"

	// The other fields belong to the answer to GET_REPLICA_INFO.
	fieldFoundedLevel = "foundedLevel"
	fieldQuorumLevel  = "quorumLevel"
	fieldOutdated     = "outdated"    // The replicas that keep the group below reportsLevel, in words.
	fieldControllers  = "controllers" // The quorum's members as "id:host:port;...".
)

// brokerLevel returns the level that a request announces, or 0 for one of Apache's brokers. It
// refuses a broker that is too old.
func brokerLevel(r *remoting.Request) (format.Level, error) {
	text, ok := r.Ext(fieldLevel)
	if !ok {
		if _, isFirstRelease := r.Ext(fieldInherits); !isFirstRelease {
			return 0, nil
		}
		text = "1"
	}
	level, err := format.Parse(text)
	if err != nil {
		return 0, code.New(code.InvalidParameter, "field %s: %v", fieldLevel, err)
	}
	if err := level.CheckPeer("this broker"); err != nil {
		return 0, code.New(code.ControllerInvalidRequest, "%v", err)
	}
	return level, nil
}

// readDescription takes the level, the placement and the pod from a registration.
func (c *Register) readDescription(r *remoting.Request) (err error) {
	c.Level, err = brokerLevel(r)
	if err != nil {
		return err
	}
	c.Placement, err = readPlacement(r)
	if err != nil {
		return err
	}
	text, _ := r.Ext(pod.Field)
	c.Pod, err = pod.Parse(text)
	if err != nil {
		return code.New(code.InvalidParameter, "field %s: %v", pod.Field, err)
	}
	return nil
}

// withRecordedLevel adds a replica's level to the answer to its registration, and the group's level
// if the replica's store was recorded. It also repeats a pod that was recorded.
func withRecordedLevel(h header.Appender, g *Group, r Replica) header.Appender {
	if r.Level == 0 {
		return h
	}
	fields := []string{fieldLevel, strconv.Itoa(int(r.Level))}
	if r.Pod.Name != "" {
		fields = append(fields, pod.Field, r.Pod.Encode())
	}
	if r.Store != 0 {
		fields = append(fields, election.FieldGroupLevel, strconv.Itoa(int(g.level())))
	}
	return rocketmq.WithFields(h, fields...)
}

// groupFields returns the levels and the membership for the answer to GET_REPLICA_INFO, as
// alternating names and values.
func (s *Server) groupFields(st *State, g *Group) []string {
	status := s.node.current()
	fields := []string{
		fieldReplicas, strconv.Itoa(g.size()),
		fieldLevel, strconv.Itoa(int(g.level())),
		fieldFoundedLevel, strconv.Itoa(int(g.foundedLevel())),
		fieldQuorumLevel, strconv.Itoa(int(st.quorum.level())),
		fieldOutdated, strings.Join(g.outdatedReplicas(reportsLevel), ", "),
		fieldControllers, status.metadata(s.group).Peers,
	}
	if g.level() >= reportsLevel {
		fields = append(fields, election.FieldMembership, election.Encode(g.membership()))
	}
	return s.withZones(g, fields)
}

// withLearners adds the learners of groups to the answer to CONTROLLER_GET_SYNC_STATE_DATA.
func withLearners(h header.Appender, st *State, names []string) header.Appender {
	learners := map[string][]int64{}
	for _, name := range names {
		if g := st.Group(name); g != nil {
			ids := slices.DeleteFunc(g.present(), func(id int64) bool { return !g.Replicas[id].Learner })
			if len(ids) > 0 {
				learners[name] = ids
			}
		}
	}
	if len(learners) == 0 {
		return h
	}
	text, _ := json.Marshal(learners) // A map of numbers always encodes.
	return rocketmq.WithFields(h, adminext.LearnersField, string(text))
}
