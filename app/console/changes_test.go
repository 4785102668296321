package console

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

func TestHistoryShowsChangesAsText(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	topic := testcluster.NewTopic("kept", 1)
	c.OK(a, code.UpdateAndCreateTopic, topic, nil)
	topic.Attributes = "+deletion.protection=true"
	c.OK(a, code.UpdateAndCreateTopic, topic, nil)
	c.OK(a, code.UpdateQuotas, nil, []byte(`[{"subject":"User:<b>x</b>","limits":{"connections":5}}]`))
	v.shows("/history?subject=kept", "Topic:kept Changed attributes.deletion.protection: - -> true.*Topic:kept Created")
	v.hides(v.shows("/history?subject=User:*", "User:<b>x</b> Changed"), "Topic:kept") // A tag would not be shown.
	v.expect("POST /topic/delete?topic=kept", "confirmed=yes", "is protected against deletion")
	c.Crash(c.Brokers[1])
	v.shows("/history", "The changes of a broker group may be missing. b: ")
	v.shows("/history?lang=zh", "变更历史.*已创建")
}
