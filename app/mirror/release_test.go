package mirror

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// release makes a Castor broker answer as a release of Apache RocketMQ does. make mirror-matrix
// runs the real ones. Versions compare as strings.
type release struct {
	adminclient.Transport
	version string
	// answers replaces the responses to some requests, unless a function returns nil.
	answers *sync.Map // code.Request to func(header.Appender) *remoting.Reply
}

func reply(rc code.Response, data []byte) *remoting.Reply {
	return &remoting.Reply{Command: remoting.Command{Code: int32(rc), Body: data}}
}

// imitate applies to the connections that are opened afterwards.
func (s *site) imitate(version string) {
	s.wrap = func(t adminclient.Transport) adminclient.Transport { return release{t, version, s.answers} }
}

func (s *site) answer(rc code.Request, f func(header.Appender) *remoting.Reply) {
	s.answers.Store(rc, f)
}

func (v release) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if f, ok := v.answers.Load(rc); ok {
		if r := f.(func(header.Appender) *remoting.Reply)(h); r != nil {
			return r, nil
		}
	}
	switch {
	case v.version == "castor":
	case rc == code.ListPendingTimers, rc == code.ListOpenTransactions, rc == code.CountUnackedPops,
		v.version < "5" && (rc == code.GetSubscriptionGroupConfig || rc == code.GetTopicConfig ||
			rc == code.GetTimerMetrics || rc == code.GetTimerCheckPoint):
		return reply(code.RequestCodeNotSupported, nil), nil
	case rc == code.GetSubscriptionGroupConfig && v.version < "5.3":
		all, err := adminclient.New(adminclient.Config{Transport: v.Transport}).Groups(ctx, addr)
		if err != nil {
			return nil, err
		}
		if _, exists := all.SubscriptionGroupTable[h.(*header.GetSubscriptionGroupConfigRequest).Group]; !exists {
			return reply(code.SystemError, nil), nil
		}
	case rc == code.GetBrokerConfig && v.version < "5":
		return reply(code.Success, []byte("brokerName=broker-a")), nil
	case rc == code.UpdateAndCreateSubscriptionGroup && v.version < "5.1":
		var config body.SubscriptionGroupConfig
		if err := fastjson.Unmarshal(data, &config); err != nil {
			return nil, err
		}
		config.SubscriptionDataSet = nil
		data = fastjson.Marshal(&config)
	case rc == code.QueryConsumerOffset && v.version < "5":
		query := *h.(*header.QueryConsumerOffsetRequest)
		query.SetZeroIfNotFound, h = header.Some(true), &query
	}
	r, err := v.Transport.Call(ctx, addr, rc, h, data)
	if err != nil || v.version >= "5.3" || rc != code.GetTopicStatsInfo || code.Response(r.Code) != code.Success {
		return r, err
	}
	return v.writeQueuesOnly(ctx, addr, h.(*header.GetTopicStatsInfoRequest).Topic, r)
}

func (v release) writeQueuesOnly(ctx context.Context, addr, topic string, r *remoting.Reply) (*remoting.Reply, error) {
	config, err := adminclient.New(adminclient.Config{Transport: v.Transport}).TopicConfig(ctx, addr, topic)
	if err != nil {
		return nil, err
	}
	var stats body.TopicStatsTable
	err = fastjson.Unmarshal(r.Body, &stats)
	maps.DeleteFunc(stats.OffsetTable, func(q body.MessageQueue, _ body.TopicOffset) bool {
		return q.QueueID >= config.WriteQueueNums
	})
	return reply(code.Success, fastjson.Marshal(&stats)), err
}

func (s *site) shrink(read, write int32) {
	check.NoError(s.t, s.admin.PutTopic(s.t.Context(), s.master("broker-a"),
		&body.TopicConfig{TopicName: "T", ReadQueueNums: read, WriteQueueNums: write, Perm: 6}))
	eventually(s.t, "the route", func() bool { return s.shape()["broker-a"] == read })
}

func TestOlderReleasesInBothDirections(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"4.9.7", "5.0.0", "5.1.4"} {
		t.Run(version, func(t *testing.T) {
			a, b := startPair(t, 4, keys{"autoCreateSubscriptionGroup": "false"})
			a.imitate(version)
			a.fill(2)
			a.shrink(4, 2)
			m := a.mirrorTo(b)
			a.awaitLagZero(b)
			equal(t, a.contents(8), b.contents(8))
			m.stop()
			a.send(queue0, "later", nil)
			contains(t, a.command(b, "status"), "T broker-a/3 broker-a/3 2 2 0 0s stopped Total lag: 1")
			a.mirrorTo(b)
			a.awaitLagZero(b)
			equal(t, a.contents(9), b.contents(9))

			a.putGroup("G")
			check.NoError(t, a.queue("T", "broker-a", 3).commit(t.Context(), "G", 1))
			contains(t, a.command(b, "offsets"), "G T broker-a/3 - 1 not consumed")
			contains(t, a.command(b, "offsets", "-groups", "typo"), "has no offsets in these topics")

			b.mirrorTo(a)
			b.send(destination{"broker-a", 3}, "back", nil)
			b.awaitLagZero(a)
			equal(t, b.contents(10), a.contents(10))
		})
	}
}

func TestStateAtTheTargetIsNeverTakenForEmpty(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, nil, "broker-a"), startSite(t, nil, "b0", "b1")
	a.imitate("4.9.7")
	a.putTopic(shape{"broker-a": 1}, nil)
	a.fill(2)
	m := a.mirrorTo(b)
	a.awaitLagZero(b)
	m.stop()
	b.stopBroker("b0")
	group := progressGroup(m.target.id, "T")
	contains(t, a.command(b, "status"), "delete "+group+" to start over")
	check.NoError(t, a.admin.DeleteGroup(t.Context(), a.master("broker-a"), group, true))
	a.mirrorTo(b)
	a.awaitLagZero(b)
	equal(t, a.contents(2), b.contents(2))
}

func TestOneSideMustBeAbleToStoreTheState(t *testing.T) {
	a, b := startPair(t, 1, nil)
	a.imitate("4.9.7")
	b.imitate("5.0.0")
	s := &session{shard: &shard{mirror: a.prepare(b).mirror, topic: "T", broker: "broker-a"}}
	contains(t, fmt.Sprint(s.save(t.Context(), shardState{Owner: "me"})), "Apache RocketMQ 5.1 or later")
	groups, err := b.admin.UserGroups(t.Context(), b.master("broker-a"))
	check.NoError(t, err)
	equal(t, 0, len(groups.SubscriptionGroupTable))
}

func TestFailedLookupIsNotAMissingGroup(t *testing.T) {
	a, b := startPair(t, 1, nil)
	a.imitate("5.1.4")
	m := a.prepare(b)
	a.answer(code.GetAllSubscriptionGroupConfig, func(header.Appender) *remoting.Reply {
		return reply(code.SystemError, nil)
	})
	a.answer(code.GetSubscriptionGroupConfig, func(header.Appender) *remoting.Reply {
		return reply(code.SystemError, nil)
	})
	_, err := m.source.loadState(t.Context(), "broker-a", "T", m.target)
	equal(t, code.SystemError, adminclient.Code(err))
}

func FuzzToken(f *testing.F) {
	f.Add(int64(1))
	f.Add(int64(tokenMark | 12345))
	f.Fuzz(func(t *testing.T, number int64) {
		if token := tokenOf(number); token != "" {
			equal(t, idLength, len(token))
			equal(t, number, numberOf(token))
		}
	})
}
