package group

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// echo is a client that answers every request of a broker with its id.
type echo string

func (e echo) serve(r *remoting.Request) error { return r.OK(nil, []byte(e)) }

// connect registers a producer of the group p and a consumer of the group c at some replicas.
func (f *fixture) connect(id string, addrs ...string) {
	var routes []remoting.Route
	for _, rc := range []code.Request{code.GetConsumerRunningInfo, code.ConsumeMessageDirectly} {
		routes = append(routes, remoting.Route{Code: rc, Serve: echo(id).serve})
	}
	client := testcluster.NewServingClient(f.T, remoting.NewRouter(zap.NewNop(), routes))
	client.Transport.SignWith(auth.Credentials{AccessKey: "root", SecretKey: "pw"}.Sign)
	beat := fastjson.Marshal(&body.HeartbeatData{
		ClientID: id, ProducerDataSet: []body.ProducerData{{GroupName: "p"}},
		ConsumerDataSet: []body.ConsumerData{{
			GroupName: "c", MessageModel: "CLUSTERING", ConsumeType: "CONSUME_PASSIVELY",
			SubscriptionDataSet: []body.SubscriptionData{{Topic: "T", SubString: "*", ExpressionType: "TAG"}},
		}},
	})
	for _, addr := range addrs {
		client.OK(addr, code.HeartBeat, nil, beat)
	}
}

// counted returns the sum of a statistic over a day, or -1 if there is none.
func (f *fixture) counted(addr, name, key string, fields ...string) int64 {
	h := rocketmq.WithFields(&header.ViewBrokerStatsDataRequest{StatsName: name, StatsKey: key}, fields...)
	if r := f.Reply(addr, code.ViewBrokerStatsData, h, nil); r.Err() == nil {
		return testcluster.Body[body.BrokerStatsData](f.T, r).StatsDay.Sum
	}
	return -1
}

func idsOf(list []body.Connection) string {
	var ids []string
	for _, c := range list {
		ids = append(ids, c.ClientID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

func TestEveryReplicaAnswersWithTheFiguresOfItsGroup(t *testing.T) {
	t.Parallel()
	keys := testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"pw"}`, "metricsExporterCompat": "true",
		"metricsExporterType": "PROM", "metricsPromExporterPort": "0", "metricsPromExporterHost": "127.0.0.1",
	}
	t.Run("controller mode", func(t *testing.T) {
		simnet.InVirtualTime(t, func(t *testing.T) {
			f := start(t, keys)
			f.checkFigures(f.AwaitMaster(""))
		})
	})
	t.Run("fixed roles", func(t *testing.T) {
		simnet.InVirtualTime(t, func(t *testing.T) {
			f := &fixture{testcluster.Start(t, testcluster.Options{Keys: keys})}
			for id, role := range []string{"ASYNC_MASTER", "SLAVE", "SLAVE"} {
				f.AddBroker(testcluster.Keys{"brokerId": fmt.Sprint(id), "brokerRole": role})
			}
			f.checkFigures(f.Brokers[0].Addr)
		})
	})
}

func (f *fixture) checkFigures(master string) {
	t, stranger := f.T, f.Client
	f.Client = f.As("root", "pw")
	var followers []string
	for _, b := range f.Brokers {
		if b.Addr != master {
			followers = append(followers, b.Addr)
		}
	}
	f.makeTopic(master, "T")
	check.NoError(t, f.send(master, "T", 0, "first"))
	var sent header.SendMessageResponse
	check.NoError(t, f.OK(master, code.SendMessage, testcluster.Send("T", 0), []byte("second")).Decode(&sent))
	f.connect("everywhere", master, followers[0], followers[1])
	f.connect("aside", followers[0])
	for _, addr := range followers { // Each delivers the two messages once.
		f.until("the last message", func() bool {
			return f.Reply(addr, code.PullMessage, testcluster.Pull("probe", "T", 0, 1), nil).Err() == nil
		})
		f.OK(addr, code.PullMessage, testcluster.Pull("c", "T", 0, 0), nil)
	}
	for _, b := range f.Brokers {
		f.until("the group's counts", func() bool {
			return f.counted(b.Addr, "TOPIC_PUT_NUMS", "T") == 2 && f.counted(b.Addr, "GROUP_GET_NUMS", "T@c") == 4
		})
		check.Equal(t, "an unknown statistic", f.counted(b.Addr, "TOPIC_PUT_NUMS", "U"), -1)
		f.checkClients(b.Addr, sent.MsgID)
		f.until("the rate of the consumer group", func() bool {
			r := f.OK(b.Addr, code.GetConsumeStats, &header.GetConsumeStatsRequest{ConsumerGroup: "c", Topic: "T"}, nil)
			return testcluster.Body[body.ConsumeStats](t, r).ConsumeTps > 0
		})
	}
	f.until("the metrics of rocketmq-exporter", func() bool {
		page := f.Get(f.Broker(master).Metrics(), "/metrics")
		return regexp.MustCompile(`(?m)^rocketmq_consumer_tps\{.*group="c".* 0\.\d+$`).MatchString(page) &&
			regexp.MustCompile(`(?m)^rocketmq_producer_count\{.*group="p".* 2$`).MatchString(page)
	})
	check.Equal(t, "one replica", f.counted(followers[0], "GROUP_GET_NUMS", "T@c", rocketmq.ReplicaField, "any"), 2)
	check.Equal(t, "a misdirected question", f.counted(master, "TOPIC_PUT_NUMS", "T", rocketmq.ReplicaField, "a@b"), -1)
	own := rocketmq.WithFields(nil, rocketmq.ReplicaField, rocketmq.AnyReplica)
	refusal := stranger.Reply(master, code.GetAllProducerInfo, own, nil)
	check.Equal(t, "a stranger", code.Response(refusal.Code), code.NoPermission)

	// More requests than a lane has workers wait for each other's replica.
	f.until("complete answers to many requests", func() bool {
		var tools sync.WaitGroup
		complete := make([]bool, 200)
		for i := range complete {
			tools.Go(func() {
				r, err := f.Call(followers[i%2], code.GetAllProducerInfo, nil, nil)
				complete[i] = err == nil && len(r.Remark) == 0
			})
		}
		tools.Wait()
		return !slices.Contains(complete, false)
	})

	f.Crash(f.Broker(followers[1]))
	f.until("the counts of the rest", func() bool { return f.counted(master, "GROUP_GET_NUMS", "T@c") == 2 })
}

func (f *fixture) checkClients(addr, messageID string) {
	t := f.T
	consumers := &header.GetConsumerConnectionListRequest{ConsumerGroup: "c"}
	producers := &header.GetProducerConnectionListRequest{ProducerGroup: "p"}
	f.until("the consumers and producers", func() bool {
		c := f.OK(addr, code.GetConsumerConnectionList, consumers, nil)
		p := f.OK(addr, code.GetProducerConnectionList, producers, nil)
		all := f.OK(addr, code.GetAllProducerInfo, nil, nil)
		return idsOf(testcluster.Body[body.ConsumerConnection](t, c).ConnectionSet) == "aside everywhere" &&
			idsOf(testcluster.Body[body.ProducerConnection](t, p).ConnectionSet) == "aside everywhere" &&
			len(testcluster.Body[body.ProducerTableInfo](t, all).Data["p"]) == 2
	})
	for rc, h := range map[code.Request]header.Appender{
		code.GetConsumerRunningInfo: &header.GetConsumerRunningInfoRequest{ConsumerGroup: "c", ClientID: "aside"},
		code.ConsumeMessageDirectly: &header.ConsumeMessageDirectlyResultRequest{
			ConsumerGroup: "c", ClientID: "aside", MsgID: messageID,
		},
	} {
		f.until(fmt.Sprint("the answer of the consumer to ", rc), func() bool {
			return string(f.Reply(addr, rc, h, nil).Body) == "aside"
		})
	}
}

// Tools add up the rates of all broker names in a route.
func TestStandbyNameAddsNoRates(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, withStandby)
		master := f.AwaitMaster("")
		f.makeTopic(master, "T")
		standby := f.awaitStandby("T", "")
		check.NoError(t, f.send(standby, "T", 0, "text"))
		check.Equal(t, "the broker name", f.counted(master, "TOPIC_PUT_NUMS", "T"), 1)
		check.Equal(t, "its standby name", f.counted(standby, "TOPIC_PUT_NUMS", "T"), -1)
	})
}
