package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestLightQueuesAreListedInPages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		for i := range 50 {
			var names []string
			for j := range 100 {
				names = append(names, fmt.Sprint("%LMQ%", i, "-", j))
			}
			b.client.send("T", 0, "m", message.PropMultiDispatch, strings.Join(names, ","))
		}
		listed, pages := map[string]int64{}, 0
		for next := int64(0); pages == 0 || next != 0; pages++ {
			page := decode[adminext.LightQueues](t, b.client.ok(code.ListLightQueues, nil, fmt.Sprint(next)).Body)
			for _, q := range page.Queues {
				listed[q.Name] += q.Messages
			}
			next = page.Next
		}
		check.Equal(t, "queues, pages and messages", fmt.Sprint(len(listed), pages, listed["%LMQ%49-99"]), "5000 2 1")
		b.client.refused(code.ListLightQueues, nil, "-1", code.InvalidParameter, "not a valid page position")
	})
}
