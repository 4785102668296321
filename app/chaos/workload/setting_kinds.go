package workload

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Settings returns new settings of the kinds "offset", "lock", "topic", "compacted" and "emptied", or
// only the named ones. They have state, so workloads cannot share them.
func Settings(names ...string) []Setting {
	all := []Setting{offsets(), locks(), topics(), compactedKeys(), emptyings()}
	return named(all, names, func(s Setting) string { return s.Name })
}

func (w *Workload) queue(addr, topic string, id int32) adminclient.Queue {
	return adminclient.Broker{Name: w.cfg.BrokerName, Addr: addr}.Queue(topic, id)
}

func commitRequest(group string, p Place) cluster.Request {
	return cluster.Request{Code: code.UpdateConsumerOffset, Header: &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: group, Topic: p.Topic, QueueID: header.Some(p.Queue), CommitOffset: header.Some(p.Offset),
	}}
}

// CommittedOffset asks a replica for the offset of a consumer group in a queue.
func CommittedOffset(ctx context.Context, c *adminclient.Client, addr, group, topic string, id int32) (int64, error) {
	h := &header.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: topic, QueueID: id}
	query := cluster.Request{Code: code.QueryConsumerOffset, Header: h}
	answer, err := cluster.Header[header.QueryConsumerOffsetResponse](c.Call(ctx, addr, query))
	return answer.Offset, err
}

// offsets commits each version as the offset of a queue.
func offsets() Setting {
	const name, slots = "offset", 64
	return Setting{
		Name: name, Slots: slots, Pause: 400 * time.Millisecond, topic: newTopic(name, slots, nil),
		Write: func(w *Workload, addr string, slot, version int) error {
			at := Place{name, int32(slot), int64(version)}
			return w.cfg.Client.Do(w.running, addr, commitRequest(string(Prompt), at))
		},
		Read: func(w *Workload, addr string, slot int) (int, error) {
			offset, err := CommittedOffset(w.running, w.cfg.Client, addr, string(Prompt), name, int32(slot))
			if cluster.Code(err) == code.QueryNotFound {
				return 0, nil
			}
			return int(offset), err
		},
	}
}

// locks takes the order lock of a queue. A read is a rival's request for it, which undoes the last
// write if it is granted. So each write is read once at most.
func locks() Setting {
	const name, slots = "lock", 64
	const lifetime = 40 * time.Second // A broker keeps a lock somewhat longer.
	var grants [slots]Access
	ask := func(w *Workload, addr, client string, slot int) (granted bool, _ error) {
		answer, err := cluster.Body[body.LockBatchResponseBody](w.cfg.Client.Call(w.running, addr, cluster.Request{
			Code: code.LockBatchMQ, Body: fastjson.Marshal(&body.LockBatchRequestBody{
				ClientID: client, ConsumerGroup: string(Prompt),
				MqSet: []body.MessageQueue{{BrokerName: w.cfg.BrokerName, Topic: name, QueueID: int32(slot)}},
			}),
		}))
		return err == nil && len(answer.LockOKMQSet) > 0, err
	}
	return Setting{
		Name: name, Slots: slots, Pause: 700 * time.Millisecond, topic: newTopic(name, slots, nil),
		Write: func(w *Workload, addr string, slot, version int) error {
			begin := time.Now()
			if granted, err := ask(w, addr, "owner", slot); !granted {
				return errors.Join(errors.New(
					"the test consumer cannot take or renew its queue lock for orderly consumption"), err)
			}
			grants[slot].Begin = begin
			grants[slot].Version = version
			return nil
		},
		Read: func(w *Workload, addr string, slot int) (int, error) {
			grant := grants[slot]
			grants[slot] = Access{}
			if time.Since(grant.Begin) > lifetime {
				return 0, errNothingToRead
			}
			granted, err := ask(w, addr, "rival", slot)
			if granted {
				return grant.Version - 1, nil
			}
			return grant.Version, err
		},
	}
}

// topics creates and updates topics, whose system flag holds the version above its defined bits.
func topics() Setting {
	const shift = 8
	return Setting{
		Name: "topic", Slots: 8, Pause: 2 * time.Second,
		Write: func(w *Workload, addr string, slot, version int) error {
			topic := newTopic(fmt.Sprint("topic-", slot), 1, nil)
			topic.TopicSysFlag = int32(version) << shift
			return w.cfg.Client.PutTopic(w.running, addr, topic)
		},
		Read: func(w *Workload, addr string, slot int) (int, error) {
			topic, err := w.cfg.Client.TopicConfig(w.running, addr, fmt.Sprint("topic-", slot))
			if cluster.Code(err) == code.TopicNotExist {
				return 0, nil
			} else if err != nil {
				return 0, err
			}
			return int(topic.TopicSysFlag >> shift), nil
		},
	}
}

// compactedKeys sends each version as the value of a key in a compacted topic. Some delete their key.
// A read builds the map from the whole topic, as an application does.
func compactedKeys() Setting {
	const name, slots = "compacted", 16
	var deletions [slots]int // It holds the last version that may have deleted each key.
	return Setting{
		Name: name, Slots: slots, Pause: time.Second,
		topic: newTopic(name, 1, map[string]string{"+" + rocketmq.CleanupAttribute: "COMPACTION"}),
		Write: func(w *Workload, addr string, slot, version int) error {
			props := message.AppendProp(nil, message.PropKeys, strconv.Itoa(slot))
			// A missing key does not say which version has deleted it, so slot 0 has no deletions.
			if slot != 0 && version%3 == 2 {
				_, older := newSend(name, props, fmt.Append(nil, version-1))
				if err := w.cfg.Client.Do(w.running, addr, older); err != nil {
					return err
				}
				deletions[slot] = version
				props = message.AppendProp(props, rocketmq.PropCompactionDelete, "true")
			}
			_, request := newSend(name, props, fmt.Append(nil, version))
			return w.cfg.Client.Do(w.running, addr, request)
		},
		Read: func(w *Workload, addr string, slot int) (int, error) {
			value := strconv.Itoa(deletions[slot])
			for at := (Place{Topic: name}); ; {
				records, next, request := w.fetch(addr, string(Prompt), at, 32, 0)
				if request.Err != nil {
					return 0, request.Err
				}
				if next <= at.Offset {
					return strconv.Atoi(value)
				}
				for _, r := range records {
					if string(rocketmq.CompactionKey(r.Properties())) == strconv.Itoa(slot) {
						value = string(r.Body())
					}
				}
				at.Offset = next
			}
		},
	}
}

// emptyings sends a message and then empties its topic. A read returns the last version whose message
// a consumer no longer gets.
func emptyings() Setting {
	const name = "emptied"
	offsetOf := map[int]int64{}
	return Setting{
		Name: name, Slots: 1, Pause: 3 * time.Second, topic: newTopic(name, 1, nil),
		Write: func(w *Workload, addr string, _, version int) error {
			_, request := newSend(name, nil, []byte(name))
			answer, err := cluster.Header[header.SendMessageResponse](w.cfg.Client.Call(w.running, addr, request))
			if err != nil {
				return err
			}
			offsetOf[version] = answer.QueueOffset
			request = cluster.Request{Code: code.EmptyTopic, Header: &header.DeleteTopicRequest{Topic: name}}
			return w.cfg.Client.Do(w.running, addr, request)
		},
		Read: func(w *Workload, addr string, _ int) (last int, _ error) {
			first, err := w.cfg.Client.MinOffset(w.running, w.queue(addr, name, 0))
			records, _, request := w.fetch(addr, string(Prompt), Place{Topic: name}, 1, 0)
			if len(records) > 0 {
				first = records[0].QueueOffset()
			}
			for version, offset := range offsetOf {
				if offset < first {
					last = max(last, version)
				}
			}
			return last, errors.Join(err, request.Err)
		},
	}
}
