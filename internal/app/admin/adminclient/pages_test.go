package adminclient

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The broker's first topic is deleted after the first page.
func TestNumberedPagesOfAnEarlierRelease(t *testing.T) {
	names, version := []string{"A", "B", "C"}, body.DataVersion{}
	all, err := topicPages.read(&Client{}, func(h header.Appender) (*remoting.Reply, error) {
		asked, ok := h.(*header.GetAllTopicConfigRequest)
		if !ok {
			return nil, &ResponseError{Code: code.SystemError, Remark: "the reply is larger than a frame may be"}
		}
		var page body.TopicConfigAndMappingSerializeWrapper
		page.DataVersion, page.TopicConfigTable = version, map[string]body.TopicConfig{}
		seq := int(asked.TopicSeq.V)
		if asked.DataVersion != string(fastjson.Marshal(&version)) {
			seq = 0
		}
		if seq < len(names) {
			page.TopicConfigTable[names[seq]] = body.TopicConfig{}
		}
		names, version.Counter = []string{"B", "C"}, 1
		reply := &remoting.Reply{}
		reply.Body = fastjson.Marshal(&page)
		return reply, nil
	})
	check.NoError(t, err)
	check.Equal(t, "topics", fmt.Sprint(slices.Sorted(maps.Keys(all.TopicConfigTable))), "[B C]")
}
