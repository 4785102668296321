package gather

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// servers is a name server and replicas that have each counted ten messages in five events.
type servers struct{ hung, down atomic.Value }

func (s *servers) Call(ctx context.Context, addr string, rc code.Request, _ header.Appender, _ []byte) (
	*remoting.Reply, error,
) {
	text := `{"statsMinute":{"sum":10,"tps":0.5,"avgpt":2}}`
	switch {
	case s.hung.Load() == addr:
		<-ctx.Done()
		return nil, ctx.Err()
	case s.down.Load() == addr:
		return nil, errors.New("connection refused")
	case rc == code.GetBrokerMemberGroup: // The replica b is listed twice.
		text = `{"brokerMemberGroup":{"brokerAddrs":{0:"b:1",1:"a:1",2:"b:1",3:"c:1"}}}`
	case rc == code.GetConsumerConnectionList:
		text = `{"subscriptionTable":{"Older":{"subString":"other","subVersion":1},
			"Newer":{"subString":"other","subVersion":3},"Equal":{"subString":"other","subVersion":2},
			"Absent":{"subString":"other"}}}`
	}
	return &remoting.Reply{Command: remoting.Command{Body: []byte(text)}}, nil
}

func newGroup(s *servers) *Group {
	c := &conf.Broker{}
	c.NamesrvAddr, c.BrokerName = "names:1", "g"
	return &Group{
		Config: func() *conf.Broker { return c }, Transport: s, Log: zap.NewNop(),
		Addr: func() string { return "a:1" }, Replicated: func() bool { return true },
	}
}

func TestServersThatDoNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{}
		g := newGroup(s)
		want := func(what, answer string, wait time.Duration) {
			t.Helper()
			began := time.Now()
			sum, missing := g.Statistic(&header.ViewBrokerStatsDataRequest{}, nil)
			check.Equal(t, what, fmt.Sprint(sum.StatsMinute, []string(missing)), answer)
			check.Equal(t, what+": the wait", time.Since(began), wait)
		}
		want("each other replica counts once", "{2 20 1} []", 0)
		s.hung.Store("c:1")
		want("a hung replica", "{2 10 0.5} [c:1]", askTimeout)
		want("the next request", "{2 10 0.5} [c:1]", 0)
		s.hung.Store("names:1")
		time.Sleep(pause)
		want("the replica is back, and the name server hangs", "{2 20 1} []", askTimeout)
		s.down.Store("b:1")
		want("a dead replica", "{2 10 0.5} [b:1]", 0)
	})
}

func TestTheNewestSubscriptionOfAllReplicasIsListed(t *testing.T) {
	mine := body.SubscriptionData{SubString: "own", SubVersion: 2}
	own := &body.ConsumerConnection{
		SubscriptionTable: map[string]body.SubscriptionData{"Older": mine, "Newer": mine, "Equal": mine},
	}
	all, _ := newGroup(&servers{}).Consumers("G", own)
	for topic, want := range map[string]string{"Older": "own", "Newer": "other", "Equal": "own", "Absent": "other"} {
		check.Equal(t, topic, all.SubscriptionTable[topic].SubString, want)
	}
}

func TestOnlyTheAddresseeAnswers(t *testing.T) {
	for field, served := range map[string]bool{"g@a:1": true, "any": true, "g@b:1": false, "h@a:1": false} {
		check.Equal(t, field, newGroup(nil).CheckAddressee(field) == nil, served)
	}
}

func TestUnionKeepsClientsThatShareAnID(t *testing.T) {
	got := union([]string{"a1", "b1", "b2"}, []string{"a2", "a3", "b3", "c1"}, func(c string) string { return c[:1] })
	check.Equal(t, "clients", fmt.Sprint(got), "[a1 b1 b2 a3 c1]")
}
