package rocketmq

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

func TestTheKeysOfASendFollowFromItsPrefix(t *testing.T) {
	properties, key := ParseKeyPrefix([]byte("255")).Keyed(message.Props("UNIQ_KEY\x01\x02TAGS\x01a"), 17)
	check.Equal(t, "the key", string(key), "00000000000000FF0000000000000011")
	check.Equal(t, "its property", string(properties.Lookup(message.PropUniqueKey)), string(key))
	check.Equal(t, "another property", string(properties.Lookup(message.PropTags)), "a")
	for _, malformed := range []string{"", "-1", "1\x02DELAY\x013", "99999999999999999999"} {
		check.Equal(t, "a malformed prefix", ParseKeyPrefix([]byte(malformed)), 0)
	}
}
