package timer

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

func TestCopiesOfATimerWithFullPropertiesFit(t *testing.T) {
	// Java stores the last property without a separator, which a copy adds.
	text := message.AppendProp(nil, message.PropCluster, "c")
	text = append(text, "p\x01"...)
	text = append(text, strings.Repeat("x", message.MaxProperties-len(text))...)
	stored := journal.OwnDraft(rocketmq.TimerTopic, 0, nil)
	stored.Properties = text
	check.NoError(t, stored.Prepare())
	var v message.View
	check.NoError(t, v.Parse(stored.Encode(nil, 0, 0, 0)))
	var d message.Draft
	draftRoll(&d, &v)
	check.NoError(t, d.Prepare())
	draftDelivery(&d, &v, "T", 0, 0)
	check.NoError(t, d.Prepare())
}
