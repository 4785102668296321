package session

import (
	"errors"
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

func TestAPullWithoutAHeartbeatNeverGetsTheFilterOfAnotherMember(t *testing.T) {
	refuses := func(f *fixture, when string) {
		_, err := f.Puller(f.Group("G"), nil, "T", 0)
		check.Equal(t, "is refused "+when, errors.Is(err, ErrNoSubscription), true)
	}
	f := newFixture(t)
	f.join(consumer("a", "G", tag("T", "A", 1)))
	check.Must(f.Puller(f.Group("G"), nil, "T", 0))
	second := f.join(consumer("b", "G", tag("T", "B", 2)))
	refuses(f, "while the members differ")
	f.Disconnect(second)
	f.Clock.Advance(2 * awaitTime)
	refuses(f, "long after the other member was lost")
}
