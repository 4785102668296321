package groupcmd

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

func TestAddPausesNoTopicThatItWasNotGiven(t *testing.T) {
	for _, flags := range []string{"", "-spread *", "-no-hold", "-ordered Keys"} {
		t.Run(flags, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				g := startBehind(t)
				out := g.add("c -yes -timeout 1s "+flags, "c is added",
					"stay where they are unless -spread names them:\n  \"Keys\": the orderly consumer group")
				check.Equal(t, "it holds sends", strings.Contains(out, "Sends are held"), false)
				check.Equal(t, "the ordered topic", g.topic("c", "Keys").TopicName, "")
				g.awaitSenders("Keys", "a b")
				g.awaitSenders("Plain", "a b c")
				g.add("c", "c needs no change")
				g.commit("a", "ledger", "Keys", 1)
				g.add("c -yes -spread Keys", "Sends are held", "c is added")
				g.awaitSenders("Keys", "a b c")
			})
		})
	}
}
