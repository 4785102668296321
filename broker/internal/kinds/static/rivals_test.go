package static_test

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// rival returns a second tool that has read the mappings as they are now.
func (w *world) rival() *world {
	r := *w
	r.items = slices.Clone(w.items)
	return &r
}

func TestToolWithAnOldViewCannotTakeAQueueBack(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		late := w.rival()
		w.move("b")
		w.send("a", "0")
		late.epoch += 10
		check.Equal(t, "the old list is refused", late.update("a", false) != nil, true)
		w.send("a", "1")
		w.expect("b", "g", 0, "0", "1")
	})
}

func TestOnlyTheReceiverThatTheOldGroupNamesStores(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		w := start(t, testcluster.Options{})
		loser := w.rival()
		w.begin("b")
		loser.begin("c")
		w.send("c", "0")
		w.give()
		w.send("c", "1")
		w.decide()
		w.send("c", "2")
		w.expect("b", "g", 0, "0", "1", "2")
	})
}
