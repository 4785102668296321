package proxy_test

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/redeliver"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAConsumerReceivesARedeliveredMessage(t *testing.T) {
	t.Parallel()
	site := startCluster(t, 1, nil)
	for name, sent := range map[string]*system{
		"plain": {MessageId: "A"}, "ordered": {MessageId: "B", MessageGroup: new("key")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, site, nil)
			c.setGroup(fmt.Sprint(`"consumeMessageOrderly":`, sent.MessageGroup != nil))
			c.join(true)
			c.expect(ok, c.sending("x", sent))
			c.expect(ok, c.acking(c.receive().GetReceiptHandle()))
			admin := adminclient.New(adminclient.Config{
				NameServers: []string{site.Names}, Transport: c.tool, Timeout: check.Timeout,
			})
			var plan *adminclient.Redelivery
			check.Succeeds(t, func() (err error) { // The proxy announces its consumers in the background.
				plan, err = redeliver.Plan(t.Context(), admin, c.name.Name, c.name.Name, sent.MessageId)
				return err
			}, check.Is(adminclient.ErrUnsubscribed))
			check.NoError(t, admin.Redeliver(t.Context(), plan))
			m := c.take(c.call(c.receiving(check.Timeout)))
			check.Equal(t, "the copy", [3]string{m.Topic.Name, m.SystemProperties.MessageId, string(m.Body)},
				[3]string{c.name.Name, sent.MessageId, "x"})
			c.expect(ok, c.acking(m.SystemProperties.GetReceiptHandle()))
		})
	}
}
