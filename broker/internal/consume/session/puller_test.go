package session

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestThePullerOfALiteTopicSubscribesToItsParent(t *testing.T) {
	f := newFixture(t)
	first := f.join(consumer("a", "G", tag("T", "A", 1)))
	f.join(consumer("b", "G", tag("T", "B", 2)))
	got := check.Must(f.Puller(f.Group("G"), nil, rocketmq.LiteQueue("T", "lite"), 1))
	check.Equal(t, "is the first member", got == first, true)
}
