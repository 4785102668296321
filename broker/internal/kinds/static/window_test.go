package static_test

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestTheWindowOfDeduplicationMovesWithItsQueue(t *testing.T) {
	w := start(t, testcluster.Options{SecretFile: testcluster.SecretFile(t), Keys: guarded, FixedPorts: true})
	for name, addr := range w.addrs {
		h := testcluster.NewTopic(topic, w.queues[name])
		h.Attributes = "+dedup.window.seconds=600"
		w.OK(addr, code.UpdateAndCreateTopic, h, nil)
	}
	send := func(at, key string) int64 { return w.send(at, key, message.PropUniqueKey, key) }
	send("a", "0")
	send("a", "1")
	w.move("b")
	check.Equal(t, "a repeat with the old route", send("a", "1"), 1)
	check.Equal(t, "a repeat with the new route", send("b", "0"), 0)
	check.Equal(t, "a new message", send("b", "2"), second)
	w.move("c")
	w.Crash(w.Broker(w.addrs["c"]))
	w.Restart(w.Broker(w.addrs["c"]))
	check.Equal(t, "a repeat after two moves and a restart", send("c", "1"), 1)
	check.Equal(t, "a repeat of the second item", send("c", "2"), second)
	w.expect("c", "g", 0, "0", "1", "2")
}
