package rpc

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestStuckKeysNeedTheRightToReadTheirTopic(t *testing.T) {
	keys := []adminext.StuckKey{{Topic: "own", Key: "a"}, {Topic: "foreign", Key: "b"}}
	longest := []adminext.StuckKey{{Topic: "foreign", Key: "c"}}
	list := []adminext.Backlog{{StuckKeys: keys, LongestKeys: longest}}
	hideKeys(list, func(topic string) bool { return topic == "own" })
	check.Equal(t, "keys", keys[0].Key+","+keys[1].Key+longest[0].Key, "a,")
}
