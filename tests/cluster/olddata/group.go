package olddata

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// BrokerName is the name of the group.
const BrokerName = "broker-a"

// reader is the consumer group with which messages are compared.
const reader = "reader"

// Group is a running broker group, whose replicas are in sync. Its client signs as Admin if it has
// users.
type Group struct {
	testcluster.Client
	Master   string
	Replicas []string    // They include the master.
	Clock    clock.Clock // That of the brokers.
}

// NewClient returns the client for the brokers of a release that have BrokerKeys.
func NewClient(t testing.TB, level format.Level) testcluster.Client {
	if HasUsersAndCold(level) {
		return testcluster.Client{T: t}.As(Admin, AdminPassword)
	}
	return testcluster.NewClient(t, nil)
}

// AwaitMaster waits until one of the replicas is master and has the others in sync, and returns its
// address.
func AwaitMaster(c testcluster.Client, replicas []string) (master string) {
	c.T.Helper()
	check.Until(c.T, "all replicas are in sync", func() (any, bool) {
		var answers []string
		for _, master = range replicas {
			var ha body.HARuntimeInfo
			r, err := c.CallWithin(5*time.Second, master, code.GetBrokerHAStatus, nil, nil)
			if err == nil {
				err = fastjson.Unmarshal(r.Body, &ha)
			}
			if ha.Master && int(ha.InSyncSlaveNums) == len(replicas)-1 {
				return nil, true
			}
			answers = append(answers, fmt.Sprintf("%s: %+v, %v", master, ha, err))
		}
		return answers, false
	})
	return master
}

// AwaitReady waits until every replica is in sync and says that it is ready, and sets Master.
func (g *Group) AwaitReady() {
	g.T.Helper()
	AwaitMaster(g.Client, g.Replicas)
	g.everywhere("as the reason not to be ready", "", func(addr string) (any, error) {
		info, err := g.admin().BrokerStatus(g.T.Context(), addr)
		return info.NotReady, err
	})
	g.Master = AwaitMaster(g.Client, g.Replicas)
}

func (g *Group) admin() *adminclient.Client {
	return adminclient.New(adminclient.Config{Transport: g.Transport})
}

// ok sends a request that must succeed to the master.
func (g *Group) ok(rc code.Request, h header.Appender, data []byte) *remoting.Reply {
	g.T.Helper()
	return g.OK(g.Master, rc, h, data)
}

// everywhere waits until look returns the wanted value for each replica. It compares the printed
// values.
func (g *Group) everywhere(what string, want any, look func(addr string) (any, error)) {
	g.T.Helper()
	for _, addr := range g.Replicas {
		check.Until(g.T, fmt.Sprintf("%s has %s %.1000s", addr, what, fmt.Sprint(want)), func() (any, bool) {
			got, err := look(addr)
			if err != nil {
				return err, false
			}
			return fmt.Sprintf("%.1000s", fmt.Sprint(got)), fmt.Sprint(got) == fmt.Sprint(want)
		})
	}
}

// status returns a number of brokerStatus, or -1.
func (g *Group) status(addr, key string) int64 {
	info, _ := g.admin().BrokerStatus(g.T.Context(), addr) // The callers try again.
	return info.Table.Int(key).Or(-1)
}

// createTopic takes attributes such as +message.type=LITE.
func (g *Group) createTopic(name string, queues int32, attributes ...string) {
	g.T.Helper()
	h := testcluster.NewTopic(name, queues)
	h.Attributes = strings.Join(attributes, ",")
	g.ok(code.UpdateAndCreateTopic, h, nil)
}

// createGroup takes the names and values of attributes in turn.
func (g *Group) createGroup(name string, attributes ...string) {
	g.T.Helper()
	config := newGroupConfig(name)
	for pair := range slices.Chunk(attributes, 2) {
		config.Attributes["+"+pair[0]] = pair[1]
	}
	check.NoError(g.T, g.admin().PutGroup(g.T.Context(), g.Master, config))
}

func newGroupConfig(name string) *body.SubscriptionGroupConfig {
	config := &body.SubscriptionGroupConfig{}
	config.SetDefaults()
	config.GroupName = name
	config.Attributes = map[string]string{}
	return config
}

// send stores a message in queue 0. It takes the names and values of properties in turn.
func (g *Group) send(topic, text string, props ...string) (sent header.SendMessageResponse) {
	g.T.Helper()
	check.NoError(g.T, g.ok(code.SendMessage, testcluster.Send(topic, 0, props...), []byte(text)).Decode(&sent))
	return sent
}

// fill creates a topic with one queue, and sends some messages to it.
func (g *Group) fill(topic string, texts ...string) {
	g.T.Helper()
	g.createTopic(topic, 1)
	for _, text := range texts {
		g.send(topic, text)
	}
}

func (g *Group) logOffset(sent header.SendMessageResponse) int64 {
	_, offset, err := message.ParseID(sent.MsgID)
	check.NoError(g.T, err)
	return offset
}

func (g *Group) parse(data []byte) (views []message.View) {
	g.T.Helper()
	for len(data) > 0 {
		var v message.View
		check.NoError(g.T, v.Parse(data))
		views = append(views, v)
		data = data[v.Size():]
	}
	return views
}

// read returns all messages that a replica serves of a queue.
func (g *Group) read(addr, topic string, queue int32) (views []message.View, _ error) {
	g.T.Helper()
	for offset := int64(0); ; {
		r, err := g.Call(addr, code.PullMessage, testcluster.Pull(reader, topic, queue, offset), nil)
		goesOn := []code.Response{code.Success, code.PullOffsetMoved, code.PullRetryImmediately, code.PullNotFound}
		if r == nil || !slices.Contains(goesOn, code.Response(r.Code)) {
			return nil, err
		}
		var h header.PullMessageResponse
		check.NoError(g.T, r.Decode(&h))
		views = append(views, g.parse(r.Body)...)
		if h.NextBeginOffset <= offset {
			return views, nil
		}
		offset = h.NextBeginOffset
	}
}

func bodies(views []message.View) (texts []string) {
	for _, v := range views {
		texts = append(texts, string(v.Body()))
	}
	return texts
}

// expect waits until each replica serves exactly these messages in queue 0.
func (g *Group) expect(topic string, want ...string) {
	g.T.Helper()
	g.everywhere("in "+topic, fmt.Sprintf("%q", want), func(addr string) (any, error) {
		views, err := g.read(addr, topic, 0)
		return fmt.Sprintf("%q", bodies(views)), err
	})
}

func queueAt(addr, topic string, id int32) adminclient.Queue {
	return adminclient.Broker{Name: BrokerName, Addr: addr}.Queue(topic, id)
}

// commit sets the offset of a consumer group in queue 0, and waits until each replica has it.
func (g *Group) commit(group, topic string, offset int64) {
	g.T.Helper()
	g.ok(code.UpdateConsumerOffset, testcluster.Commit(group, topic, 0, offset), nil)
	g.expectOffset(group, topic, offset)
}

// expectOffset waits until each replica lists an offset in queue 0, or none if it is -1.
func (g *Group) expectOffset(group, topic string, want int64) {
	g.T.Helper()
	g.everywhere("for "+group+" in "+topic+" the offset", want, func(addr string) (any, error) {
		all, err := g.admin().CommittedOffsets(g.T.Context(), addr)
		if offset, found := all[adminclient.Subscription{Group: group, Topic: topic}][0]; found {
			return offset, err
		}
		return -1, err
	})
}

// expectRefusal waits until each replica answers a request with a code.
func (g *Group) expectRefusal(want code.Response, rc code.Request, h header.Appender) {
	g.T.Helper()
	g.everywhere(fmt.Sprintf("for %s %+v the answer", rc, h), want, func(addr string) (any, error) {
		r, err := g.Call(addr, rc, h, nil)
		if r == nil {
			return nil, err
		}
		return code.Response(r.Code), nil
	})
}
