package mqadmin

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The answers that the golden outputs were made from, as values where no frame was recorded.
const (
	master = "127.0.0.1:40911"
	slave  = "127.0.0.1:41911"
)

func queueIn(topic string, id int32) body.MessageQueue {
	return body.MessageQueue{BrokerName: "broker-a", QueueID: id, Topic: topic}
}

var onlineGroup = body.ConsumerConnection{
	ConnectionSet: []body.Connection{{ClientAddr: "127.0.0.1:54206", ClientID: "10.0.0.1@push-CG-hold",
		Language: "JAVA", Version: int32(code.V5_5_0)}},
	ConsumeFromWhere: body.ConsumeFromFirstOffset, ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
	SubscriptionTable: map[string]body.SubscriptionData{
		"TopicTest": {Topic: "TopicTest", SubString: "TagA || TagB", TagsSet: []string{"TagA", "TagB"},
			ExpressionType: "TAG"},
		"%RETRY%CG-hold": {Topic: "%RETRY%CG-hold", SubString: "*", ExpressionType: "TAG"}},
}

var groupOffsets = body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{
	queueIn("%RETRY%CG-hold", 0): {},
	queueIn("TopicTest", 0):      {BrokerOffset: 19, ConsumerOffset: 19, PullOffset: 19, LastTimestamp: 1795967502023},
	queueIn("TopicTest", 1):      {BrokerOffset: 18, ConsumerOffset: 18, PullOffset: 18, LastTimestamp: 1795967501952},
	queueIn("TopicTest", 2):      {BrokerOffset: 16, ConsumerOffset: 16, PullOffset: 16, LastTimestamp: 1795967501979},
	queueIn("TopicTest", 3):      {BrokerOffset: 19, ConsumerOffset: 19, PullOffset: 19, LastTimestamp: 1795967501999},
}}

var queueStats = body.TopicStatsTable{OffsetTable: map[body.MessageQueue]body.TopicOffset{
	queueIn("TopicTest", 0): {MaxOffset: 19, LastUpdateTimestamp: 1795967502023},
	queueIn("TopicTest", 1): {MaxOffset: 18, LastUpdateTimestamp: 1795967501952},
	queueIn("TopicTest", 2): {MaxOffset: 16, LastUpdateTimestamp: 1795967501979},
	queueIn("TopicTest", 3): {MaxOffset: 19, LastUpdateTimestamp: 1795967501999},
}}

var runningInfo = body.ConsumerRunningInfo{MqTable: map[body.MessageQueue]body.ProcessQueueInfo{
	queueIn("%RETRY%CG-hold", 0): {}, queueIn("TopicTest", 0): {}, queueIn("TopicTest", 1): {}, queueIn("TopicTest",
		2): {}, queueIn("TopicTest", 3): {}}}

var policyGroup = body.SubscriptionGroupWrapper{
	SubscriptionGroupTable: map[string]body.SubscriptionGroupConfig{"AdminGroup": {
		GroupName: "AdminGroup", ConsumeEnable: true, RetryQueueNums: 1, RetryMaxTimes: 16,
		WhichBrokerWhenConsumeSlowly:   1,
		NotifyConsumerIdsChangedEnable: true,
		ConsumeTimeoutMinute:           15, Attributes: map[string]string{},
		GroupRetryPolicy: body.GroupRetryPolicy{Type: body.RetryExponential,
			ExponentialRetryPolicy: &body.ExponentialRetryPolicy{Initial: 5000, Max: 7200000, Multiplier: 2}}}}}

var producers = body.ProducerTableInfo{Data: map[string][]body.ProducerInfo{
	"PG-hold": {{ClientID: "10.0.0.1@producer-PG-hold", RemoteIP: "/127.0.0.1:54192", Language: "JAVA", Version: 513,
		LastUpdateTimestamp: 1795968086594}},
	"CLIENT_INNER_PRODUCER": {
		{ClientID: "10.0.0.1@push-CG-hold", RemoteIP: "/127.0.0.1:54206", Language: "JAVA", Version: 513,
			LastUpdateTimestamp: 1795968087758},
		{ClientID: "10.0.0.1@push-CG-hold-order", RemoteIP: "/127.0.0.1:54222", Language: "JAVA", Version: 513,
			LastUpdateTimestamp: 1795968088348},
		{ClientID: "10.0.0.1@producer-PG-hold", RemoteIP: "/127.0.0.1:54192", Language: "JAVA", Version: 513,
			LastUpdateTimestamp: 1795968086594}}}}

// dayStats answers VIEW_BROKER_STATS_DATA for the topic and groups of 089-statsAll.
func dayStats(_ string, fields map[string]string) any {
	sums := map[string]int64{"TopicTest": 77, "TopicTest@CG-lite-pull": 24, "TopicTest@CG-pull": 7,
		"TopicTest@CG-push": 15, "TopicTest@CG-hold": 34}
	sum, ok := sums[fields["statsKey"]]
	if !ok {
		return &refusal{code: code.SystemError, remark: "The stats <> <> not exist"}
	}
	return body.BrokerStatsData{StatsHour: body.BrokerStatsItem{Sum: sum}}
}

func lagStats(_ string, fields map[string]string) any {
	left := map[string]int64{"CG-lite-pull": 53, "CG-api": 77, "AdminGroup": 5, "CG-pull": 74, "CG-push": 5,
		"CG-clone": 77}
	return body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{queueIn("TopicTest",
		0): {BrokerOffset: left[fields["consumerGroup"]]}}}
}

var resetAnswer = body.ResetOffsetBody{OffsetTable: map[body.MessageQueue]int64{queueIn("TopicTest", 0): 19,
	queueIn("TopicTest", 1): 18, queueIn("TopicTest", 2): 16, queueIn("TopicTest", 3): 19}}

const (
	route    = "GET_ROUTEINFO_BY_TOPIC"
	clusters = "GET_BROKER_CLUSTER_INFO"
)

// goldenCases lists commands, their responses and the output of Apache's tool.
var goldenCases = []struct {
	golden    string
	line      string
	unordered bool // The order of the lines is ignored.
	answers   responses
}{
	{"000-updateTopic", "updateTopic -b 127.0.0.1:40911 -t AdminTopic -r 4 -w 4", false,
		responses{code.GetTopicConfig: noTopic, code.UpdateAndCreateTopic: nil}},
	{"001-updateTopic", "updateTopic -c DefaultCluster -t AdminTopicCluster -r 2 -w 2 -p 6 -a +message.type=FIFO",
		false,
		responses{code.GetBrokerClusterInfo: clusters, code.GetTopicConfig: noTopic, code.UpdateAndCreateTopic: nil}},
	{"002-updateTopic", "updateTopic -c DefaultCluster -t AdminTopicOrder -r 2 -w 2 -o true", false,
		responses{code.GetBrokerClusterInfo: clusters, code.GetTopicConfig: noTopic, code.UpdateAndCreateTopic: nil,
			code.PutKVConfig: nil}},
	{"007-updateTopicPerm", "updateTopicPerm -b 127.0.0.1:40911 -t AdminTopic -p 4", false,
		responses{code.UpdateAndCreateTopic: nil,
			code.GetTopicConfig: body.TopicConfigAndQueueMapping{TopicConfig: body.TopicConfig{TopicName: "AdminTopic",
				ReadQueueNums: 4, WriteQueueNums: 4, Perm: 6, TopicFilterType: "SINGLE_TAG"}}}},
	{"009-topicList", "topicList", true,
		responses{code.GetAllTopicListFromNameserver: "GET_ALL_TOPIC_LIST_FROM_NAMESERVER"}},
	{"011-topicRoute", "topicRoute -t TopicTest", false, responses{code.GetRouteInfoByTopic: route}},
	{"012-topicRoute", "topicRoute -t TopicTest -l", false, responses{code.GetRouteInfoByTopic: route}},
	{"014-topicStatus", "topicStatus -t TopicTest", false, responses{code.GetRouteInfoByTopic: route,
		code.GetTopicStatsInfo: queueStats}},
	{"017-updateOrderConf", "updateOrderConf -t AdminTopic -m put -v broker-a:4", false,
		responses{code.PutKVConfig: nil}},
	{"018-updateOrderConf", "updateOrderConf -t AdminTopic -m get", false,
		responses{code.GetKVConfig: &header.GetKVConfigResponse{Value: "broker-a:4"}}},
	{"019-updateOrderConf", "updateOrderConf -t AdminTopic -m delete", false, responses{code.GetKVConfig: nil,
		code.DeleteKVConfig: nil}},
	{"025-updateSubGroup", "updateSubGroup -b 127.0.0.1:40911 -g AdminGroup", false,
		responses{code.GetAllSubscriptionGroupConfig: []byte("{}"), code.UpdateAndCreateSubscriptionGroup: nil}},
	{"027-updateSubGroup", `updateSubGroup -b 127.0.0.1:40911 -g AdminGroup -p ` +
		`{"type":"EXPONENTIAL","exponentialRetryPolicy":{"initial":5000,"max":7200000,"multiplier":2}}`, false,
		responses{code.GetAllSubscriptionGroupConfig: []byte("{}"), code.UpdateAndCreateSubscriptionGroup: nil}},
	{"032-getConsumerConfig", "getConsumerConfig -g AdminGroup", false, responses{code.GetBrokerClusterInfo: clusters,
		code.GetAllSubscriptionGroupConfig: policyGroup}},
	{"035-consumerProgress", "consumerProgress -g CG-hold", false, responses{code.GetRouteInfoByTopic: route,
		code.GetBrokerClusterInfo: clusters,
		code.GetConsumeStats:      groupOffsets}},
	{"036-consumerProgress", "consumerProgress -g CG-hold -s true", false, responses{code.GetRouteInfoByTopic: route,
		code.GetBrokerClusterInfo:      clusters,
		code.GetConsumeStats:           groupOffsets,
		code.GetConsumerConnectionList: onlineGroup, code.GetConsumerRunningInfo: runningInfo}},
	{"039-consumerConnection", "consumerConnection -g CG-hold", false, responses{code.GetRouteInfoByTopic: route,
		code.GetConsumerConnectionList: onlineGroup}},
	{"044-producerConnection", "producerConnection -g PG-hold -t TopicTest", false,
		responses{code.GetRouteInfoByTopic: route,
			code.GetProducerConnectionList: body.ProducerConnection{ConnectionSet: []body.Connection{
				{ClientAddr: "127.0.0.1:54192", ClientID: "10.0.0.1@producer-PG-hold", Language: "JAVA",
					Version: 513}}}}},
	{"046-producer", "producer -b 127.0.0.1:40911", true, responses{code.GetAllProducerInfo: producers}},
	{"047-resetOffsetByTime", "resetOffsetByTime -g CG-hold -t TopicTest -s now", true,
		responses{code.GetRouteInfoByTopic: route, code.InvokeBrokerToResetOffset: resetAnswer}},
	{"049-resetOffsetByTime", "resetOffsetByTime -g CG-push -t TopicTest -s -1 -b 127.0.0.1:40911 -q 0 -o 2", false,
		responses{code.UpdateConsumerOffset: nil, code.InvokeBrokerToResetOffset: body.ResetOffsetBody{}}},
	{"051-skipAccumulatedMessage", "skipAccumulatedMessage -g CG-push -t TopicTest", true,
		responses{code.GetRouteInfoByTopic: route, code.InvokeBrokerToResetOffset: resetAnswer}},
	{"057-queryMsgById",
		"queryMsgById -t TopicTest -i 7F00000100009FCF000000000002C456 -g CG-hold -d 10.0.0.1@push-CG-hold", false,
		responses{
			code.GetRouteInfoByTopic: route, code.ViewMessageByID: "VIEW_MESSAGE_BY_ID",
			code.ConsumeMessageDirectly: body.ConsumeMessageDirectlyResult{AutoCommit: true,
				ConsumeResult: body.CRSuccess, SpentTimeMills: 1}}},
	{"059-queryMsgByKey", "queryMsgByKey -t TopicTest -k ha-3", false, responses{code.GetRouteInfoByTopic: route,
		code.QueryMessage: "QUERY_MESSAGE"}},
	{"076-clusterList", "clusterList -m", false, responses{code.GetBrokerClusterInfo: clusters,
		code.GetBrokerRuntimeInfo: func(addr string, _ map[string]string) any {
			if addr == slave {
				return body.KVTable{}
			}
			return body.KVTable{Table: map[string]string{"msgPutTotalTodayNow": "250", "msgGetTotalTodayNow": "304"}}
		}}},
	{"081-getBrokerConfig", "getBrokerConfig -b 127.0.0.1:40911", true,
		responses{code.GetBrokerConfig: "GET_BROKER_CONFIG"}},
	{"086-updateBrokerConfig", "updateBrokerConfig -b 127.0.0.1:40911 -k brokerPermission -v 6", false,
		responses{code.UpdateBrokerConfig: nil}},
	{"087-brokerConsumeStats", "brokerConsumeStats -b 127.0.0.1:40911", true,
		responses{code.GetBrokerConsumeStats: "GET_BROKER_CONSUME_STATS"}},
	{"089-statsAll", "statsAll -t TopicTest", true,
		responses{code.GetAllTopicListFromNameserver: "GET_ALL_TOPIC_LIST_FROM_NAMESERVER",
			code.GetRouteInfoByTopic: route,
			code.QueryTopicConsumeByWho: body.GroupList{GroupList: []string{"CG-lite-pull", "CG-api", "AdminGroup",
				"CG-pull", "CG-push", "CG-hold", "CG-clone"}},
			code.ViewBrokerStatsData: dayStats, code.GetConsumeStats: lagStats}},
	{"100-updateColdDataFlowCtrGroupConfig", "updateColdDataFlowCtrGroupConfig -b " + master + " -g CG-hold -v 1048576",
		false, responses{code.UpdateColdDataFlowCtrConfig: nil}},
	{"101-getColdDataFlowCtrInfo", "getColdDataFlowCtrInfo -b " + master, false,
		responses{code.GetColdDataFlowCtrInfo: body.ColdDataFlowCtrInfo{
			CgColdReadThreshold: 3 << 20, GlobalColdReadThreshold: 100 << 20,
			ConfigTable: map[string]int64{"CG-hold": 1 << 20}}}},
	{"102-removeColdDataFlowCtrGroupConfig", "removeColdDataFlowCtrGroupConfig -b " + master + " -g CG-hold", false,
		responses{code.RemoveColdDataFlowCtrConfig: nil}},
	{"105-haStatus", "haStatus -b 127.0.0.1:40911", false,
		responses{code.GetBrokerHAStatus: body.HARuntimeInfo{Master: true, MasterCommitLogMaxOffset: 320759,
			InSyncSlaveNums: 1,
			HAConnectionInfo: []body.HAConnectionRuntimeInfo{{Addr: "10.0.0.1:43362", SlaveAckOffset: 320759,
				InSync:            true,
				TransferFromWhere: 320759}}}}},
	{"106-haStatus", "haStatus -b 127.0.0.1:41911", false,
		responses{code.GetBrokerHAStatus: body.HARuntimeInfo{HAClientRuntimeInfo: body.HAClientRuntimeInfo{
			MasterAddr: "10.0.0.1:40912",
			MaxOffset:  321515, LastReadTimestamp: 1795968785771, LastWriteTimestamp: 1795968785771,
			MasterFlushOffset: 1000}}}},
	{"c000-getControllerMetaData", "getControllerMetaData -a 127.0.0.1:39878", false,
		responses{code.ControllerGetMetadataInfo: quorum}},
	{"c003-updateControllerConfig", "updateControllerConfig -a 127.0.0.1:39878 -k electMasterMaxRetryCount -v 3", false,
		responses{code.UpdateControllerConfig: nil}},
	{"c005-getSyncStateSet", "getSyncStateSet -a 127.0.0.1:39878 -b broker-b", false,
		responses{code.ControllerGetMetadataInfo: quorum, code.ControllerGetSyncStateData: inSync(2, 2, 4, 1, 2)}},
	{"c014-getSyncStateSet", "getSyncStateSet -a 127.0.0.1:39878 -c HaCluster", false,
		responses{code.GetBrokerClusterInfo: haClusters, code.ControllerGetMetadataInfo: quorum,
			code.ControllerGetSyncStateData: inSync(1, 3, 5, 1)}},
	{"c008-getBrokerEpoch", "getBrokerEpoch -b broker-b", false, responses{code.GetBrokerClusterInfo: haClusters,
		code.GetBrokerEpochCache: haEpochs}},
	{"110-updateNamesrvConfig", "updateNamesrvConfig -k clusterTest -v false", false,
		responses{code.UpdateNamesrvConfig: nil}},
	{"112-updateKvConfig", "updateKvConfig -s AdminNs -k k -v v", false, responses{code.PutKVConfig: nil}},
	{"114-wipeWritePerm", "wipeWritePerm -b broker-a", false,
		responses{code.WipeWritePermOfBroker: "WIPE_WRITE_PERM_OF_BROKER"}},
	{"116-addWritePerm", "addWritePerm -b broker-a", false,
		responses{code.AddWritePermOfBroker: "ADD_WRITE_PERM_OF_BROKER"}},
	{"162-deleteSubGroup", "deleteSubGroup -b 127.0.0.1:40911 -g AdminGroup -r true", false,
		responses{code.GetAllSubscriptionGroupConfig: policyGroup, code.DeleteSubscriptionGroup: nil}},
	{"164-deleteTopic", "deleteTopic -c DefaultCluster -t AdminTopic", false,
		responses{code.GetBrokerClusterInfo: clusters, code.GetRouteInfoByTopic: route, code.DeleteTopicInBroker: nil,
			code.DeleteTopicInNamesrv: nil, code.GetKVListByNamespace: &refusal{code: code.QueryNotFound},
			code.GetTopicConfig: []byte("{}")}},
}

// now matches the current time in a golden output.
var now = regexp.MustCompile(`timestamp\(long\)\[1795\d+\]`)

func TestOutputMatchesApache(t *testing.T) {
	for _, c := range goldenCases {
		t.Run(c.golden, func(t *testing.T) {
			got, s, err := runLine(t, c.line, c.answers)
			if err != nil || s.stderr.Len() > 0 {
				t.Fatal(err, s.stderr.String())
			}
			want := golden(t, c.golden)
			if c.unordered {
				want, got = sortLines(want), sortLines(got)
			}
			assertOutput(t, now.ReplaceAllString(want, "NOW"), now.ReplaceAllString(got, "NOW"))
		})
	}
}

func TestClusterListMatchesApache(t *testing.T) {
	got, s, err := runLine(t, "clusterList", responses{code.GetBrokerClusterInfo: clusters,
		code.GetBrokerRuntimeInfo: "GET_BROKER_RUNTIME_INFO"})
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(golden(t, "075-clusterList"), "\n")[:2] // Only the master was recorded.
	assertOutput(t, strings.Join(want, "\n"), strings.Join(strings.Split(got, "\n")[:2], "\n"))
	if want := []string{"GET_BROKER_CLUSTER_INFO 127.0.0.1:39876", "GET_BROKER_RUNTIME_INFO " + master,
		"GET_BROKER_RUNTIME_INFO " + slave}; !cmp.Equal(s.requests, want) {
		t.Errorf("asked %q, want %q", s.requests, want)
	}
}

func TestMessageMatchesApache(t *testing.T) {
	got, _, err := runLine(t, "queryMsgById -t TopicTest -i 7F00000100009FCF000000000002C456", responses{
		code.ViewMessageByID: "VIEW_MESSAGE_BY_ID", code.GetRouteInfoByTopic: route,
		code.QueryTopicConsumeByWho: body.GroupList{GroupList: []string{"CG-hold", "CG-push"}},
		code.GetConsumerConnectionList: func(_ string, fields map[string]string) any {
			if fields["consumerGroup"] == "CG-push" {
				return &refusal{code: code.ConsumerNotOnline, remark: "the consumer group[CG-push] not online"}
			}
			return onlineGroup
		}, code.GetConsumeStats: groupOffsets})
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, line := range strings.Split(golden(t, "056-queryMsgById"), "\n") {
		if strings.HasPrefix(line, "MessageTrack") && !strings.Contains(line, "CG-hold") &&
			!strings.Contains(line, "CG-push") || strings.HasPrefix(line, "See ") {
			continue
		}
		want = append(want, line)
	}
	byName := func(text string) string { // Java prints properties in hash order.
		return regexp.MustCompile(`\{.*\}`).ReplaceAllStringFunc(text, func(m string) string {
			items := strings.Split(strings.Trim(m, "{}"), ", ")
			slices.Sort(items)
			return strings.Join(items, ", ")
		})
	}
	assertOutput(t, sortLines(byName(strings.Join(want, "\n"))), sortLines(byName(got)))
}

func TestQueueUnitsMatchApache(t *testing.T) {
	got, _, err := runLine(t, "queryCq -t TopicTest -q 0 -i 0 -c 3 -b 127.0.0.1:40911 -g CG-hold",
		responses{code.QueryConsumeQueue: "QUERY_CONSUME_QUEUE"})
	if err != nil {
		t.Fatal(err)
	}
	// The tool's JSON writer breaks arrays of numbers into lines; both are the same document.
	blanks := regexp.MustCompile(`[\s]+`)
	assertOutput(t, blanks.ReplaceAllString(golden(t, "093-queryCq"), ""), blanks.ReplaceAllString(got, ""))
}

func TestRefusalsNameTheCode(t *testing.T) {
	_, _, err := runLine(t, "updateTopic -b 127.0.0.1:40911 -t AdminTopic -a +message.type=NOPE",
		responses{code.GetTopicConfig: noTopic, code.UpdateAndCreateTopic: "UPDATE_AND_CREATE_TOPIC-refused"})
	var refused *adminclient.ResponseError
	if !errors.As(err, &refused) || refused.Code != code.SystemError || !strings.HasPrefix(err.Error(),
		"CODE: 1  DESC: ") || !strings.HasSuffix(err.Error(), "BROKER: "+master) {
		t.Errorf("error %v", err)
	}
	_, _, err = runLine(t, "topicRoute -t None", responses{code.GetRouteInfoByTopic: &refusal{code: code.TopicNotExist,
		remark: "No topic route info\nSee https://a.page"}})
	if want := "CODE: 17  DESC: No topic route info"; err == nil || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
}
