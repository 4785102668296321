package mirror

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestBatchesOfABatchCQTopicAreCopied(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, nil, "broker-a"), startSite(t, nil, "broker-a")
	attributes := keys{"queue.type": "BatchCQ"}
	a.putTopic(shape{"broker-a": 1}, attributes)
	a.mirrorTo(b, "-topics", "T:x || z")
	_, client := a.connection()
	for _, id := range []string{"1", "2"} {
		var items []byte
		for _, tag := range []string{"x", "y", "z"} {
			items = message.AppendBatchItem(items, 0, []byte(tag+id), message.AppendProp(nil, message.PropTags, tag))
		}
		h := &header.SendMessageRequestV2{
			ProducerGroup: "P", Topic: "T", Batch: header.Some(true),
			Properties: string(message.AppendProp(nil, message.PropUniqueKey, id)),
		}
		reply, err := client.Call(t.Context(), a.master("broker-a"), code.SendBatchMessage, h, items)
		check.NoError(t, err)
		named, _ := reply.Ext("batchUniqId")
		equal(t, id, named)
		a.send(queue0, "single"+id, keys{"TAGS": "x"})
		a.awaitLagZero(b)
	}
	equal(t, [][]string{{"x1", "z1", "single1", "x2", "z2", "single2"}}, b.contents(6))
	config, err := b.topicConfig(t.Context(), "broker-a", "T")
	check.NoError(t, err)
	equal(t, attributes, config.Attributes)
}
