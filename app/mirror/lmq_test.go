package mirror

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestCopiesReachTheirLMQsAndLiteTopics(t *testing.T) {
	a, b := startSite(t, nil, "a"), startSite(t, nil, "b")
	a.putTopic(shape{"a": 1}, keys{"message.type": "LITE"})
	_, err := a.call(t.Context(), a.master("a"), code.UpdateAndCreateSubscriptionGroup, nil,
		[]byte(`{"groupName":"L","attributes":{"+lite.bind.topic":"T"}}`))
	check.NoError(t, err)
	for _, props := range []keys{
		{message.PropMultiDispatch: "%LMQ%a,%LMQ%b"}, nil, {rocketmq.PropLiteTopic: "x"},
		{message.PropMultiDispatch: "%LMQ%a"},
	} {
		a.send(destination{Broker: "a"}, "text", props)
	}
	a.mirrorTo(b, "-share-born-time")
	b.contents(4)
	for queue, want := range map[string]int64{"%LMQ%a": 2, "%LMQ%b": 1, "%LMQ%$T$x": 1} {
		equal(t, want, check.Must(b.extents(t.Context(), "b", queue, 1))[0].MaxOffset)
	}
	contains(t, a.command(b, "offsets"), `group "L": offsets in lite topics are not carried`)
}

func TestOnlyDispatchedLMQsAreCopiedAndNeverInABatch(t *testing.T) {
	listed := message.AppendProp(nil, message.PropMultiDispatch, "%LMQ%a,b")
	dispatched := message.AppendProp(listed[:len(listed):len(listed)], rocketmq.PropMultiOffsets, "0,")
	records := []record{{props: listed}, {offset: 1}, {offset: 2, props: dispatched}, {offset: 3}}
	u := rules{topic: "T"}
	plain, _ := u.nextBatch(records, checkpoint{}, 9)
	equal(t, 2, len(plain.items))
	equal(t, "", string(plain.items[0].Properties.Lookup(message.PropMultiDispatch)))
	single, _ := u.nextBatch(records[2:], checkpoint{}, 9)
	equal(t, 1, len(single.items))
	equal(t, "%LMQ%a", string(single.items[0].Properties.Lookup(message.PropMultiDispatch)))
}
