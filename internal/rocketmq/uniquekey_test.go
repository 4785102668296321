package rocketmq

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyAWellFormedKeyIsAddedAndOnlyWhereNoneIs(t *testing.T) {
	key := NewUniqueKey()
	check.Equal(t, "another key is the same", NewUniqueKey() == key, false)
	check.Equal(t, "without a key", WithUniqueKey("TAGS\x01a", key), "UNIQ_KEY\x01"+key+"\x02TAGS\x01a")
	check.Equal(t, "with a key", WithUniqueKey("UNIQ_KEY\x01own\x02", key), "UNIQ_KEY\x01own\x02")
	for _, forged := range []string{"", "AB", "A\x02DELAY\x013" + strings.Repeat("0", 23)} {
		check.Equal(t, "with a forged key", WithUniqueKey("TAGS\x01a", forged), "TAGS\x01a")
	}
}
