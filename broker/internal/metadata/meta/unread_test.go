package meta

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// graces gives a grace to each change of the topic T.
type graces struct{}

func (g graces) BeforeUpdate(old, _ *body.TopicConfig) []state.Change {
	return g.BeforeRemoval(map[string]bool{old.TopicName: true})
}

func (graces) BeforeRemoval(topics map[string]bool) []state.Change {
	if !topics["T"] {
		return nil
	}
	return []state.Change{state.GracePut("name", "T", "{}")}
}

func TestAGracePrecedesAnUpdate(t *testing.T) {
	c := newFirstMaster(t)
	c.deps.Unread = graces{}
	topic, group := newTopic("T", 1, 6), DefaultGroup("G")
	check.Equal(t, "a new topic", c.topicPut(topic)[0].Kind, state.KindTopicPut)
	c.deps.Tables.ApplyUnlogged(0, state.TopicPut(topic), state.GroupPut(new(group)), state.OffsetPut("G", "T", 0, 0))
	check.Equal(t, "an update", c.topicPut(topic)[0].Kind, state.KindGracePut)
	check.Equal(t, "the same model", c.groupPut(&group)[0].Kind, state.KindGroupPut)
	group.Attributes = map[string]string{schema.MessageModel: "broadcasting"}
	check.Equal(t, "a broadcast", c.groupPut(&group)[0].Kind, state.KindGracePut)
}
