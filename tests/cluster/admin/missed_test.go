package admin

import (
	"regexp"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// skips is must for a reset that skips messages, and has to say so.
func (c *cluster) skips(line, pattern string) {
	c.t.Helper()
	if out := c.warns(line, "count as missed"); !regexp.MustCompile(pattern).MatchString(out) {
		c.t.Errorf("%s printed %q", line, out)
	}
}

// missed goes on from a group billing that has skipped the two messages of the topic invoices.
func missed(c *cluster) {
	const row = `broker-a +billing +invoices +\d +0 +[01] +[12] +reset +\d{4}-`
	c.must("missedMessages", row)
	c.must("missedMessages -g billing -t invoices", `(?s)`+row+`.*Missed messages: 2\n$`)
	c.must("missedMessages -g billing --json", `"firstOffset": ?0,\s*"lastOffset": ?[01],`)
	c.refused("missedMessages -g biling", "the consumer group biling does not exist")
	c.refused("missedMessages -t invoice", "the topic invoice does not exist")
	c.refused("dismissMissedMessages", "either -g or --all")
	c.refused("dismissMissedMessages -g billing --all", "either -g or --all")
	c.refused("dismissMissedMessages --all -t invoices", "-t wants -g")
	c.must("dismissMissedMessages -g billing -t %DLQ%billing", "Dismissed 0 ")
	c.must("dismissMissedMessages -g billing -t invoices", `(?s)`+row+`.*Dismissed 2 `)
	c.must("missedMessages -g billing", "Missed messages: 0")

	c.must("resetOffsetByTime -g billing -t invoices -s 0", "broker-a")
	c.warns("resetOffsetByTime -g billing -t invoices -s -1", "skipped 2 messages")
	c.must("dismissMissedMessages --all", row)
	c.must("missedMessages", "Missed messages: 0")
}

func TestMissedMessagesOfAStoppedGroupAreUnknown(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{})
	servers.AddBroker(testcluster.Keys{"brokerName": "a"})
	servers.AddBroker(testcluster.Keys{"brokerName": "b"})
	c := attach(t, servers)
	c.until("both groups", "clusterList", `(?s) a .* b `)
	c.must("missedMessages", "Missed messages: 0")
	servers.Crash(servers.Brokers[1])
	for _, line := range []string{"missedMessages", "missedMessages --json", "dismissMissedMessages --all"} {
		if exit, out, errs := c.run(line); exit == 0 || out != "" || !regexp.MustCompile(`\bb\b`).MatchString(errs) {
			t.Errorf("%s: exit %d, stdout %q, stderr %q", line, exit, out, errs)
		}
	}
}
