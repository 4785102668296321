package lite

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestSubscriptionsAreChargedByTheirNames(t *testing.T) {
	for name, entry := range map[string]func(i int) (clientID, liteTopic string){
		"lite topics": func(i int) (string, string) { return "c", fmt.Sprintf("%0480d", i) },
		"client ids":  func(i int) (string, string) { return fmt.Sprintf("%0512d", i), "a" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.service.Table.Memory = brokertest.Account(limits.LMQKind, 100)
			subscribe := func(clientID, liteTopic string) error {
				defer f.service.Flush()
				return f.service.Subscribe(brokerapi.Call{MayBlock: true}, []body.LiteSubscriptionDTO{{
					Action: "PARTIAL_ADD", ClientID: clientID, Group: "G", Topic: "P",
					LiteTopicSet: []string{liteTopic},
				}}, func(error) {})
			}
			n := 0
			for ; subscribe(entry(n)) == nil; n++ {
				check.Equal(t, "they are refused in time", n < 25, true)
			}
			brokertest.Refused(t, subscribe(entry(n)), code.LiteSubscriptionQuotaExceeded, "memory")
			_, known := entry(0)
			check.NoError(t, subscribe("an ordinary client", known))
		})
	}
}
