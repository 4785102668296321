package broker

import (
	"encoding/json"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestTopicsTellTheirUsageToThoseWhoMaySeeThem(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 100, secured(nil))
		s := addTeams(b.testBroker)
		ask := func(user, topic string) (all map[string]usage.Topic) {
			reply := b.login(user).ok(code.ListOwnTopics, rocketmq.WithFields(nil, usage.Field, topic), nil)
			check.NoError(t, json.Unmarshal(reply.Body, &all))
			return all
		}
		for range 300 {
			s.a.send("a-t", 0, "small")
			s.a.send("a-t", 0, bulk[:2000])
		}
		var messages, bytes int64
		for _, q := range b.store.Queues.Topic("a-t").Queues() {
			for offset := range q.Max() {
				messages++
				bytes += int64(check.Must(q.At(offset)).Size)
			}
		}
		got := ask("root", usage.All)["a-t"]
		if got.Messages != messages || got.Bytes < bytes*8/10 || got.Bytes > bytes*12/10 {
			t.Errorf("a-t has %d messages of %d bytes, but reports %+v", messages, bytes, got)
		}
		b.want("topics in the answer about one", len(ask("a", "a-t")), 1)
		b.want("topics in the answer about another tenant's", len(ask("b", "a-t")), 0)
		_, listed := ask("b", usage.All)["a-t"]
		b.want("a tenant sees another's topic", listed, false)

		b.login("root").ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "a-t"}, nil)
		got = ask("root", "a-t")["a-t"]
		b.want("what an emptied topic holds", got.Messages+got.Bytes, int64(0))
	})
}

func TestTheSizeOfATopicIncludesMessagesThatExistOnlyAsCopies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startOwing(t, nil)
		const messages = 20
		for range messages {
			b.client.send("T", 0, bulk)
		}
		b.outliveLog()
		var all map[string]usage.Topic
		reply := b.client.ok(code.ListOwnTopics, rocketmq.WithFields(nil, usage.Field, "T"), nil)
		check.NoError(t, json.Unmarshal(reply.Body, &all))
		b.want("messages", all["T"].Messages, int64(messages))
		b.want("their size, in bodies", all["T"].Bytes/bulkBytes, int64(messages))
		largest := map[string]int64{}
		for _, size := range b.inspector.Largest(b.store.Log.Min()) {
			largest[size.Topic] = size.Bytes / bulkBytes
		}
		b.want("their size among the largest topics", largest["T"], int64(messages))
	})
}
