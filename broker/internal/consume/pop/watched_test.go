package pop

import (
	"testing"

	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestDispatchTakesTheLockOnlyForWatchedTopics(t *testing.T) {
	m := &master{watchers: map[string]map[pollKey]string{}} // It has no lock, so taking that would panic.
	var polls [2]delivery.Poll[pollKey, *request]
	for i := range polls {
		polls[i].Key.QueueID, polls[i].Request = int32(i), &request{topics: []string{"T"}}
		m.watchLocked(&polls[i], true)
	}
	m.watchLocked(&polls[0], false)
	check.Equal(t, "watched by the second pop", m.watched.mayHave([]byte("T")), true)
	m.watchLocked(&polls[1], false)
	check.Equal(t, "watched by none", m.watched.mayHave([]byte("T")), false)
	m.arrivedIn([]byte("T"), 0, nil, nil)
}
