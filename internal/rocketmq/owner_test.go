package rocketmq

import (
	"cmp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

func TestOwnerOf(t *testing.T) {
	const pop = "1ST_POP_TIME=1 "
	for _, c := range []struct {
		topic, props, asker string
		want                Owner
	}{
		{"T", "RETRY_TOPIC=X REAL_TOPIC=X CASTOR_OWNER=u CASTOR_CLAIMED=true", "g", Owner{}},
		{HalfTopic, "REAL_TOPIC=T CASTOR_OWNER=u", "", Owner{Topic: "T", User: "u"}},
		{ScheduleTopic, "REAL_TOPIC=%RETRY%g RETRY_TOPIC=T", "", Owner{Topic: "%RETRY%g", Group: "g", Origin: "T"}},
		{"%DLQ%g", "RETRY_TOPIC=%RETRY%g_T", "", Owner{Group: "g", Origin: "T"}},
		{"%DLQ%g", "DLQ_ORIGIN_TOPIC=T CASTOR_CLAIMED=true", "", Owner{Group: "g", Origin: "T", Claimed: true}},
		{"%RETRY%g+T", "RETRY_TOPIC=X", "", Owner{Group: "g", Popped: true, Origin: "T"}},
		{"%RETRY%a_b_c", pop + "ORIGIN_GROUP=a", "a_b", Owner{Group: "a", Popped: true, Origin: "b_c"}},
		{"%RETRY%a_b_c", pop, "a_b", Owner{Group: "a_b", Popped: true, Origin: "c"}},
		{"%RETRY%a_b_c", pop, "", Owner{Group: "a_b_c", Guessed: true}},
		{"%RETRY%a_b_c", "ORIGIN_GROUP=a CASTOR_GROUP=a", "a", Owner{Group: "a_b_c", Guessed: true}},
		{"%RETRY%a_b_c", pop + "ORIGIN_GROUP=a CASTOR_GROUP=a_b_c", "a", Owner{Group: "a_b_c"}},
	} {
		var props []byte
		for pair := range strings.FieldsSeq(c.props) {
			name, value, _ := strings.Cut(pair, "=")
			props = message.AppendProp(props, name, value)
		}
		c.want.Topic = cmp.Or(c.want.Topic, c.topic)
		check.Equal(t, c.topic+" with "+c.props, OwnerOf(c.topic, props, c.asker), c.want)
	}
}
