package console

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// No controller knows these groups, and the stopped one takes its part of every route with it.
func TestNoPageForgetsAStoppedBrokerGroup(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	for _, group := range []string{"billing", "shipping"} {
		c.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic(message.DLQPrefix+group, 1), nil)
		c.OK(a, code.SendMessage, testcluster.Send(message.DLQPrefix+group, 0), []byte("x"))
		v.shows("/dead/group?group="+group, "To do 1")
	}
	v.expect("POST /dead/dismiss?group=shipping", "confirmed=yes", "Nothing is left to do")
	v.shows("/dead", "shipping Handled")
	check.Eventually(t, "the groups share their definitions", func() bool {
		r, err := adminclient.New(cfg).Reconciliation(t.Context(), a)
		return err == nil && len(r.Peers) == 1 && r.Peers[0].Sure
	})
	c.Crash(c.Brokers[1])
	v.shows("/timers", "no broker of b is running")

	const nothing = "Nothing was found, but some data is missing"
	for path, want := range map[string]string{
		"/groups":                    `shipping Unknown No figures from b. Unknown( \S+){4} Unknown`,
		"/group?group=billing":       "Open dead letters ≥ 1 Last hour No samples from b, .* Clients " + nothing,
		"/dead":                      "billing To do ≥ 1 Unknown ≥ 1 shipping Unknown Unknown",
		"/dead/group?group=billing":  "To do ≥ 1 Resent Unknown",
		"/dead/group?group=shipping": "To do Unknown .*" + nothing,
		"/topics?q=orders":           "orders ≥ 2 Unknown Unknown Unknown",
		"/topic?topic=orders":        "Queues ≥ 2 Messages Unknown Retention",
		"/lite":                      "chats Unknown",
		"/brokers":                   "b Refuses sends .*0 / 1",
		"/disks":                     "b #0 No answer",
		"/messages?topic=orders":     nothing,
		"/find?q=order-1":            nothing,
		"/timers":                    nothing,
		"/transactions":              nothing + ".*" + nothing,
		"/producers":                 nothing + ".*" + nothing,
		"/quotas":                    nothing,
	} {
		content := v.shows(path, "no broker of b is running.*"+want)
		if v.hides(content, "Pending: 0"); path != "/brokers" && path != "/disks" {
			v.hides(content, " good")
		}
		check.Equal(t, "warnings of "+path, strings.Count(content, "Some data is missing"), 1)
	}
	v.expect("POST /quotas", "subject=Topic:orders&quota=bytesIn&limit=9&confirmed=yes", "will take the change over")
	v.expect("POST /quotas", "subject=Topic:orders&quota=bytesIn&limit=9&confirmed=yes&broker=a", "Done")
	v.ask("/dead/dismiss?group=billing", "", "b has no master, so nothing changes there")(
		"made only in part.*the change has reached a, but not b.*Try again")
	v.expect("POST /reset?group=billing&topic=orders&to=end", "confirmed=yes", "the change has reached a, but not b")
	v.expect("POST /topic/delete?topic=orders", "confirmed=yes", "will take the change over")
}

func TestFiguresOfAReplicaAreNotShownAsWhole(t *testing.T) {
	c, _, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	c.AddBroker(testcluster.Keys{"brokerName": "b", "brokerId": "1", "brokerRole": "SLAVE"})
	v.shows("/disks", "b #1")
	c.Crash(c.Brokers[1])
	v.shows("/groups", "b has no master.* shipping Unknown No figures from b")
	v.hides(v.shows("/timers", "b has no master"), "Pending: 0")
	v.shows("/messages?topic=orders", "b has no master")
	v.expect("POST /quotas", "subject=Topic:orders&quota=bytesIn&limit=9&confirmed=yes", "The request failed")
	v.expect("POST /topic/delete?topic=orders", "confirmed=yes", "nothing was changed")
	v.expect("POST /group/delete?group=billing", "confirmed=yes", "nothing was changed")
}
