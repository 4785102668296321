package messaging

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

func TestOnlyProbesReachASystemTopic(t *testing.T) {
	named := func(name string) *mqv2.Resource { return &mqv2.Resource{Name: name} }
	sends := func(topic string, bodies ...string) bool {
		req := new(mqv2.SendMessageRequest)
		for _, content := range bodies {
			req.Messages = append(req.Messages, &mqv2.Message{Topic: named(topic), Body: []byte(content)})
		}
		return isProbe(req)
	}
	check.Equal(t, "a probe", sends(probe.Topic, probe.Body), true)
	check.Equal(t, "another body", sends(probe.Topic, "x"), false)
	check.Equal(t, "a second message", sends(probe.Topic, probe.Body, "x"), false)
	check.Equal(t, "another topic", sends(rocketmq.BenchmarkTopic, probe.Body), false)

	pulls := func(topic *mqv2.Resource, group string) bool { return checkPulledNames(topic, named(group)) == nil }
	check.Equal(t, "the reader of probes", pulls(named(probe.Topic), probe.Group), true)
	check.Equal(t, "another group", pulls(named(probe.Topic), "G"), false)
	check.Equal(t, "a namespace", pulls(&mqv2.Resource{Name: probe.Topic, ResourceNamespace: "n"}, probe.Group), false)
	check.Equal(t, "another system topic", pulls(named(rocketmq.HalfTopic), probe.Group), false)
}
