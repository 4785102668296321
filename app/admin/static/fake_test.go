package static

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// staticFake is a name server and groups with one static topic T, by Apache's rules. The address of
// a group is its name.
type staticFake struct {
	mu      sync.Mutex
	names   []string
	stored  map[string]body.TopicConfigAndQueueMapping
	ends    map[body.MessageQueue]int64
	offsets map[string]map[string]map[int32]int64 // By group, "T@consumers" and physical queue.
	writes  int
	// before may fail a request. after sees the state after each write.
	before func(group string, rc code.Request) error
	after  func()
}

func newStaticFake(names ...string) *staticFake {
	return &staticFake{
		names: names, stored: map[string]body.TopicConfigAndQueueMapping{}, ends: map[body.MessageQueue]int64{},
		offsets: map[string]map[string]map[int32]int64{},
	}
}

func (f *staticFake) client() *adminclient.Client {
	return adminclient.New(adminclient.Config{NameServers: []string{"ns"}, Transport: f})
}

func (f *staticFake) layout() *Layout {
	return check.Must(NewLayout("T", maps.Clone(f.stored)))
}

func (f *staticFake) grow(ctx context.Context, total int, groups ...string) error {
	plan := func(l *Layout, _ int64) ([]Queue, error) { return l.Grow(total, groups) }
	_, err := Apply(ctx, f.client(), Change{Topic: "T", Groups: groups, Plan: plan})
	return err
}

func (f *staticFake) commit(group, consumers string, id int32, offset int64) {
	if f.offsets[group] == nil {
		f.offsets[group] = map[string]map[int32]int64{}
	}
	if f.offsets[group]["T@"+consumers] == nil {
		f.offsets[group]["T@"+consumers] = map[int32]int64{}
	}
	f.offsets[group]["T@"+consumers][id] = offset
}

// routed returns the item in which a Java client with a fresh route has a queue's messages stored.
func (f *staticFake) routed(id int32) (item Item) {
	epoch := int64(-1)
	for group, c := range f.stored {
		if q := Queue(c.MappingDetail.HostedQueues[id]); q.Leader() == group && c.MappingDetail.Epoch >= epoch {
			item, epoch = q.last(), c.MappingDetail.Epoch
		}
	}
	return item
}

// put applies the checks of Java's TopicQueueMappingManager, with its assertions.
func (f *staticFake) put(c body.TopicConfigAndQueueMapping, force bool) error {
	d := c.MappingDetail
	if old, ok := f.stored[d.BrokerName]; ok {
		if d.Epoch < old.MappingDetail.Epoch && !force {
			return errors.New("a lower epoch")
		}
		for id, was := range old.MappingDetail.HostedQueues {
			now, listed := d.HostedQueues[id]
			moved := !sameItem(Queue(was).last(), Queue(now).last())
			if !force && d.Epoch == old.MappingDetail.Epoch && moved {
				return errors.New("another leader in the same epoch")
			}
			if !listed {
				d.HostedQueues[id] = was
			}
			for _, a := range was {
				if !force && slices.ContainsFunc(now, func(b Item) bool {
					return a.Gen == b.Gen && (!sameItem(a, b) || a.LogicOffset != undecided && a != b)
				}) {
					return errors.New("a changed item")
				}
			}
		}
	}
	f.stored[d.BrokerName] = c
	if f.writes++; f.after != nil {
		f.after()
	}
	return nil
}

func (f *staticFake) Call(
	_ context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var answer any
	var err error
	if f.before != nil {
		err = f.before(addr, rc)
	}
	if err == nil {
		answer, err = f.answer(addr, rc, h, data)
	}
	r := &remoting.Reply{}
	if refusal, ok := errors.AsType[*code.Error](err); ok {
		r.Code, r.Remark = int32(refusal.Code), []byte(refusal.Remark)
	} else if err != nil {
		return nil, err
	} else if answer != nil {
		r.Body = fastjson.Marshal(answer)
	}
	return r, nil
}

func (f *staticFake) answer(addr string, rc code.Request, h header.Appender, data []byte) (any, error) {
	config, has := f.stored[addr]
	switch rc {
	case code.GetBrokerClusterInfo:
		info := &body.ClusterInfo{
			ClusterAddrTable: map[string][]string{"c": f.names}, BrokerAddrTable: map[string]body.BrokerData{},
		}
		for _, name := range f.names {
			info.BrokerAddrTable[name] = body.BrokerData{BrokerAddrs: map[int64]string{0: name}}
		}
		return info, nil
	case code.GetRouteInfoByTopic:
		route := &body.TopicRouteData{TopicQueueMappingByBroker: map[string]body.TopicQueueMappingInfo{}}
		for name, c := range f.stored {
			route.BrokerDatas = append(route.BrokerDatas, body.BrokerData{Cluster: "c", BrokerName: name})
			route.TopicQueueMappingByBroker[name] = c.MappingDetail.TopicQueueMappingInfo
		}
		return route, nil
	case code.GetTopicConfig:
		if !has {
			return nil, code.New(code.TopicNotExist, "no topic")
		}
		return &config, nil
	case code.GetAllTopicConfig:
		all := &body.TopicConfigAndMappingSerializeWrapper{}
		if has {
			all.TopicConfigTable = map[string]body.TopicConfig{"T": config.TopicConfig}
			all.TopicQueueMappingDetailMap = map[string]body.TopicQueueMappingDetail{"T": *config.MappingDetail}
		}
		return all, nil
	case code.UpdateAndCreateStaticTopic:
		t := h.(*header.CreateTopicRequest)
		config.TopicName, config.Perm, config.MappingDetail = t.Topic, t.Perm, nil
		config.ReadQueueNums, config.WriteQueueNums = t.ReadQueueNums, t.WriteQueueNums
		if err := errors.Join(fastjson.Unmarshal(data, &config.MappingDetail), f.put(config, t.Force.V)); err != nil {
			return nil, code.New(code.SystemError, "%v", err)
		}
	case code.GetTopicStatsInfo:
		stats := &body.TopicStatsTable{OffsetTable: map[body.MessageQueue]body.TopicOffset{}}
		for id := range config.WriteQueueNums {
			q := body.MessageQueue{Topic: "T", BrokerName: addr, QueueID: id}
			stats.OffsetTable[q] = body.TopicOffset{MaxOffset: f.ends[q]}
		}
		return stats, nil
	case code.GetAllConsumerOffset:
		return &body.ConsumerOffsetSerializeWrapper{OffsetTable: f.offsets[addr]}, nil
	case code.UpdateConsumerOffset:
		u := h.(*header.UpdateConsumerOffsetRequest)
		if u.Lo != header.Some(false) {
			return nil, code.New(code.SystemError, "a logical commit")
		}
		f.commit(addr, u.ConsumerGroup, u.QueueID.V, u.CommitOffset.V)
	case code.GetSystemTopicListFromBroker, code.GetAllSubscriptionGroupConfig, code.GetAllMessageRequestMode,
		code.QueryTopicConsumeByWho:
	default:
		panic(fmt.Sprint("unexpected request ", rc))
	}
	return nil, nil
}
