package groupcmd

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

// Each command has only one answer, as in a script, and so ends at its second question.
func TestAddAndRetireAskAgainIfTheyWouldDoMore(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp("updateTopic -b @a -t t -r 1 -w 1")
		appears := func() { g.setUp("updateTopic -b @a -t late -r 1 -w 1") }
		printed := g.watch(t.Context(), "b", "y\n", map[string]func(){"Change b?": appears})
		g.expect(printed, "since the question", "topic: 2", "give -yes")
		check.Equal(t, "the topic on b", g.topic("b", "t").TopicName, "")
		g.add("b -yes", "b is added")

		arrives := func() { g.setUp("sendMessage -t t -b a -i 0 -p late") }
		printed = g.watchRetire("a -abandon t", "y\n", map[string]func(){"for good?": arrives})
		g.expect(printed, "The numbers have grown", `1 in "t"`, "give -yes")
		g.retire("a -dry-run", "a is "+adminext.Serving.String())
	})
}
