package twin

import (
	"encoding/json"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// markTopic takes the messages by which settle follows the log.
const markTopic = "Marks"

func (s *side) operate(st step) {
	switch st.verb {
	case "open":
		if s.permission != 6 || st.n > s.readQueues {
			s.permission, s.readQueues = 6, max(s.readQueues, st.n)
			s.putTopic()
		}
		if !s.isEnabled {
			s.putGroup(true)
		}
	case "permit":
		s.permission = st.n
		s.putTopic()
	case "queues":
		if s.popsInOrder() && st.queue < s.readQueues {
			s.allows(closedBatch)
			s.acknowledgeAll()
			if s.hasRetried {
				return
			}
		}
		s.readQueues, s.writeQueues = st.queue, st.n
		s.putTopic()
	case "enable":
		s.putGroup(st.how == "true")
	case "reset":
		s.reset(st)
	case "skip": // mqadmin skipAccumulatedMessage, whose option -f is how.
		s.reset(step{how: "last"}, "isForce", st.how, "queueId", -1, "offset", -1)
	case "recreate":
		s.recreateTopic()
	case "regroup":
		s.recreateGroup()
	default:
		panic("there is no step " + st.verb)
	}
}

func (s *side) putTopic() {
	if s.usesGRPC() { // A proxy picks a queue by chance.
		s.writeQueues = 1
	}
	s.topicChanges++
	attributes := "+message.type=MIXED"
	if s.kind == liteTopics {
		attributes = "+message.type=LITE"
	}
	s.must(s.Broker, code.UpdateAndCreateTopic, nil, "topic", s.topic, "defaultTopic", "TBW102", "order", false,
		"readQueueNums", s.readQueues, "writeQueueNums", s.writeQueues, "perm", s.permission,
		"topicFilterType", "SINGLE_TAG", "attributes", attributes)
	if s.usesGRPC() {
		s.await("the route", (&grpcClient{side: s, id: s.group + "@producer"}).hasPresentRoute)
	}
}

func (s *side) putGroup(isEnabled bool) {
	s.isEnabled = isEnabled
	group := object{
		"groupName": s.group, "consumeEnable": isEnabled, "retryMaxTimes": 1,
		"consumeMessageOrderly": s.usesGRPC() && s.popsInOrder(),
	}
	if s.kind == liteTopics {
		group["attributes"] = object{"+lite.bind.topic": s.topic}
	}
	s.must(s.Broker, code.UpdateAndCreateSubscriptionGroup, group)
}

// reset moves the group. Without fields, its request has those of mqadmin resetOffsetByTime.
func (s *side) reset(st step, fields ...any) {
	if !s.pulls() {
		s.allows(resetLeases)
		s.acknowledgeAll()
	}
	if len(fields) == 0 {
		fields = []any{"isForce", true}
	}
	target := append([]any{"timestamp", -1}, fields...)
	topic, queue := s.topic, st.queue%s.readQueues
	if s.kind == liteTopics {
		topic, queue = s.liteQueue(st.queue), 0
	}
	switch {
	case st.how == "offset":
		s.allows(resetOfNoQueue)
		if int64(st.n) == s.maxOffset(topic, queue)+1 && s.allows(resetPastTheEnd) {
			st.n--
		}
		target = append(target, "queueId", queue, "offset", st.n)
	case st.how == "time" && !s.hasRetried: // Otherwise it would matter whether that time is still the present.
		target[1] = s.beforeSendMs
	case st.how != "last":
		target[1] = 0
	}
	reset := func(topic string) string {
		return statusOf(s.call(s.operator, s.Broker, code.InvokeBrokerToResetOffset, nil,
			append(target, "topic", topic, "group", s.group)...))
	}
	s.note("%s", reset(topic))
	if s.hasRetried && st.how == "last" && s.allows(skippedRetries) {
		reset(s.retryTopic())
	}
}

func (s *side) recreateTopic() {
	s.acknowledgeAll()
	s.must(s.Broker, code.DeleteTopicInBroker, nil, "topic", s.topic)
	s.putTopic()
	if !s.allows(endedTransactions) {
		for _, h := range s.halves {
			h.end("commit")
		}
	}
	s.halves, s.wasRecreated = nil, true
	for queue := 0; queue < maxQueues && s.popsInOrder() && s.allows(forgottenBatch); queue++ {
		s.must(s.Broker, code.InvokeBrokerToResetOffset, nil,
			"topic", s.topic, "group", s.group, "isForce", true, "timestamp", 0, "queueId", queue, "offset", 0)
	}
	for _, m := range s.running() {
		if p, _ := m.(*puller); p != nil && s.allows(recreatedTopic) {
			p.forgetOffsets()
		}
	}
}

// recreateGroup stops the members, and deletes their group with its offsets as mqadmin does.
func (s *side) recreateGroup() {
	s.acknowledgeAll()
	s.leave(0, true)
	s.leave(1, true)
	s.deleteGroup()
	if s.popsInOrder() && s.allows(forgottenBatch) {
		s.group += "x"
	}
	s.putGroup(true)
}

func (s *side) deleteGroup() {
	s.must(s.Broker, code.DeleteSubscriptionGroup, nil, "groupName", s.group, "cleanOffset", true)
	s.deleteTopic(message.RetryPrefix + s.group)
	s.deleteTopic(message.DLQPrefix + s.group)
	if !s.pulls() && s.allows(deletedRetries) {
		s.deleteTopic(s.retryTopic())
	}
}

func (s *side) deleteTopic(name string) {
	if s.call(s.operator, s.Broker, code.GetTopicConfig, nil, "topic", name).Err() == nil {
		s.must(s.Broker, code.DeleteTopicInBroker, nil, "topic", name)
	}
}

// cleanUp keeps the servers small. Apache's broker writes all definitions at each change.
func (s *side) cleanUp() {
	for _, m := range s.running() {
		m.disconnect(true)
	}
	s.deleteGroup()
	s.deleteBackup()
	s.deleteTopic(s.topic)
}

// settle returns when the clients' broker serves all that was stored before.
func (s *side) settle() {
	s.allows(laterDispatch)
	mark := s.must(s.Broker, code.SendMessageV2, []byte("mark"), sendFields(markTopic, 0, 0, "")...)
	s.await("a mark", func() bool { return len(s.peek(markTopic, number(mark, "queueOffset"), 1)) > 0 })
}

// peek reads queue 0 of a topic as a tool does.
func (s *side) peek(topic string, offset int64, limit int) []message.View {
	return records(s.call(s.operator, s.Broker, code.PullMessage, nil, "consumerGroup", "TOOLS_CONSUMER",
		"topic", topic, "queueId", 0, "queueOffset", offset, "maxMsgNums", limit, "sysFlag", 4, "commitOffset", 0,
		"suspendTimeoutMillis", 0, "subscription", "*", "subVersion", 0, "expressionType", "TAG").Body)
}

func (s *side) maxOffset(topic string, queue int) int64 {
	return number(s.must(s.Broker, code.GetMaxOffset, nil, "topic", topic, "queueId", queue), "offset")
}

// stored describes the first messages in queue 0 of a topic.
func (s *side) stored(topic string) (texts []string) {
	s.settle()
	for _, v := range s.peek(topic, 0, 32) {
		texts = append(texts, s.describe(&v))
	}
	return texts
}

func (s *side) awaitMembers(n int) {
	if !s.usesGRPC() || !s.allows(listedClients) {
		s.await("the list of members", func() bool {
			isComplete := len(s.memberIDs(s.operator)) == n
			if !isComplete {
				s.followSwitch()
			}
			return isComplete
		})
	}
}

// awaitFilter waits until a proxy has told the broker of its consumers' filter.
func (s *side) awaitFilter() {
	if !s.usesGRPC() || len(s.running()) == 0 || s.allows(listedClients) {
		return
	}
	s.await("the filter", func() bool {
		var list struct {
			SubscriptionTable map[string]struct{ SubString filter }
		}
		reply := s.call(s.operator, s.Broker, code.GetConsumerConnectionList, nil, "consumerGroup", s.group)
		return json.Unmarshal(reply.Body, &list) == nil && list.SubscriptionTable[s.topic].SubString == s.filter
	})
}

// epoch returns the latest master epoch that the clients' broker knows. Apache's side has none.
func (s *side) epoch() int32 {
	if s.allows(pausedLeases) {
		return 0
	}
	var cache body.EpochEntryCache
	check.Must(0, fastjson.Unmarshal(s.must(s.Broker, code.GetBrokerEpochCache, nil).Body, &cache))
	return cache.EpochList[len(cache.EpochList)-1].Epoch
}

func (s *side) brokerAddrs() map[int64]string {
	var route body.TopicRouteData
	reply := s.must(s.NameServer, code.GetRouteInfoByTopic, nil, "topic", markTopic)
	return check.Must(&route, fastjson.Unmarshal(reply.Body, &route)).BrokerDatas[0].BrokerAddrs
}
