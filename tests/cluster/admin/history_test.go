package admin

import (
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// undoHint is the line on standard error that follows every reset which has moved an offset.
var undoHint = regexp.MustCompile(`mqadmin \w+: to undo the reset, run mqadmin undoResetOffset -g \S+ -t \S+\n`)

// undone goes on from missed, whose last reset has skipped the two messages of the topic invoices.
func undone(c *cluster) {
	c.must("undoResetOffset -g billing -t invoices", `broker-a +\d +[12] +0\n`)
	c.must("history -s Group:billing -c 1", `Group:billing in invoices changed by root from \S+ \(UNDO_RESET\)\n`)
	c.skips("resetOffsetByTime -g billing -t invoices -s -1", "broker-a")
	c.must("dismissMissedMessages --all", "Dismissed 2 ")
}

func TestUndoHistoryAndProtectionOnTwoGroups(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{})
	a := servers.AddBroker(testcluster.Keys{"brokerName": "a"}).Addr
	b := servers.AddBroker(testcluster.Keys{"brokerName": "b"}).Addr
	c := attach(t, servers)
	c.until("both groups", "clusterList", `(?s) a .* b `)
	c.must("updateTopic -c DefaultCluster -t T -r 2 -w 2", "success")
	c.must("updateSubGroup -c DefaultCluster -g G", "success")
	c.until("the route", "topicRoute -t T", `(?s)"a".*"b"`)
	for i := range int32(12) {
		servers.OK([]string{a, b}[i%2], code.SendMessage, testcluster.Send("T", i/2%2), []byte("x"))
	}
	const undo = "undoResetOffset -g G -t T"
	c.refused(undo, "nothing to undo: no reset of G in T")
	c.refused("undoResetOffset -g G -t %LMQ%x", "light message queue or a lite topic cannot be undone")
	c.must("resetOffsetByTime -g G -t T -s 0", "a ")
	c.refused(undo, "G had no offsets in T before")
	_, _, errs := c.run("skipAccumulatedMessage -g G -t T")
	check.Equal(t, errs, undoHint.MatchString(errs), true)
	c.must(undo, `a +0 +3 +0\na +1 +3 +0\nb +0 +3 +0\nb +1 +3 +0\n$`)
	c.must("missedMessages", "Missed messages: 0")
	c.refused(undo, "undone already")

	// A reset that is not forced takes one request for each queue.
	c.skips("skipAccumulatedMessage -g G -t T", "a ")
	c.must("resetOffsetByTime -g G -t T -s 0 -f false", "a ")
	c.must(undo, `a +0 +0 +3\na +1 +0 +3\nb +0 +0 +3\nb +1 +0 +3\n$`)
	c.must("resetOffsetByTime -g G -t T -s 0", "a ")
	c.skips("resetOffsetByTime -g G -t T -s 0 -b "+b+" -q 1 -o 2", "to 2")
	c.must(undo, `#offset\nb +1 +2 +0\n$`)
	c.skips("skipAccumulatedMessage -g G -t T", "a ")

	c.must("updateTopic -b "+b+" -t T -r 2 -w 2 -a +deletion.protection=true", "success")
	for _, command := range []string{"deleteTopic", "emptyTopic"} {
		c.refused(command+" -c DefaultCluster -t T", "the topic T is protected")
	}
	c.must("topicStatus -t T", `(?s)a +0 +0 +3 .*b +0 +0 +3 `)
	c.must("updateTopic -b "+b+" -t T -r 2 -w 2 -a +deletion.protection=false", "success")
	c.must("history -s Topic:T -b -1h", `b  Topic:T changed from .*\n +attributes.deletion.protection: true -> false\n`)
	c.must("emptyTopic -c DefaultCluster -t T", "Hid 6")
	c.refused(undo, "old offsets have expired: 12 messages.*--allowExpired")
	c.must("deleteTopic -c DefaultCluster -t T", "success")
	c.must("updateTopic -c DefaultCluster -t T", "success")
	c.until("the route", "topicRoute -t T", `(?s)"a".*"b"`)
	c.refused(undo, "deleted and created again")

	c.must("history -u nobody", "No changes")
	c.refused("history -c 0", "1 to 10000")
	servers.Crash(servers.Brokers[1])
	c.refused(undo, `\bb\b`)
	exit, out, errs := c.run("history --json -c 1")
	if exit == 0 || !strings.Contains(out, `"broker": "a"`) || !strings.Contains(errs, "the changes of b (") {
		t.Errorf("without b: exit %d, stdout %q, stderr %q", exit, out, errs)
	}
}
