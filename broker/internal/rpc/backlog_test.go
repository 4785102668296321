package rpc

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestStuckKeysNeedTheRightToReadTheirTopic(t *testing.T) {
	keys := []adminext.StuckKey{{Topic: "own", Key: "a"}, {Topic: "foreign", Key: "b"}}
	hideKeys([]adminext.Backlog{{StuckKeys: keys}}, func(topic string) bool { return topic == "own" })
	check.Equal(t, "keys", keys[0].Key+","+keys[1].Key, "a,")
}
