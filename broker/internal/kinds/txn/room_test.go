package txn

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	expect "github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

func TestCopiesOfAHalfMessageWithFullPropertiesFit(t *testing.T) {
	// Java stores the last property without a separator, which a copy adds.
	text := message.AppendProp(nil, rocketmq.PropOwner, "u")
	for _, text := range [][]byte{append(text, "p\x01"...), []byte("p\x01")} {
		stored := journal.OwnDraft(rocketmq.HalfTopic, 0, nil)
		stored.Properties = append(text, strings.Repeat("x", message.MaxProperties-len(text))...)
		expect.NoError(t, stored.Prepare())
		var v message.View
		expect.NoError(t, v.Parse(stored.Encode(nil, 0, 0, 0)))
		x := parse(0, &v)
		commit := commitDraft(x, &v, v.StoreHost(), 1)
		expect.NoError(t, commit.Prepare())
		move := moveDraft(x, &v, v.StoreHost(), rocketmq.HalfTopic)
		expect.NoError(t, move.Prepare())
	}
}
