package clustercmd

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// withLostOrders runs a test in virtual time, with the orders of loseOrders.
func withLostOrders(t *testing.T, test func(d *daily, addr string)) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		keys := testcluster.Keys{"autoCreateTopicEnable": "false", "enableLmq": "true", "enableMultiDispatch": "true"}
		d := &daily{shell: start(t, testcluster.Options{Brokers: 1, Keys: keys})}
		d.loseOrders()
		test(d, d.Brokers[0].Addr)
	})
}

func TestHintsLeadFromASearchToARedelivery(t *testing.T) {
	withLostOrders(t, func(d *daily, _ string) {
		hint := func(text string) string { return regexp.MustCompile(`castor (.*)\n$`).FindStringSubmatch(text)[1] }
		line := hint(d.expect("consume Orders -where KEYS='order-1001'", 0, "Matches: 1"))
		line = hint(d.expect(line, 0, "billing dead", "castor deadletter show billing"))
		d.expect(line+" -dry-run -json", 0, `"sent": false`, `"deadLetter": true`)
		d.expect(line+" -dry-run", 0, "^Would send")
		d.expect(hint(d.expect(line, 0, "counts as resent", "!warning")), 0, "billing resent", "audit consumed")
		for topic, want := range map[string]int{"%RETRY%billing": 1, "%RETRY%audit": 0, "Orders": 2} {
			check.Equal(d.t, topic, len(d.lines(topic)), want)
		}
		d.expect("consumer show billing -json", 0, `"deadLetters": 0`)
		d.expect("consumer redeliver billing -t %DLQ%billing -id order-1001", 0, "may get it twice")
	})
}

func TestARedeliveryIsRefusedWithItsCause(t *testing.T) {
	withLostOrders(t, func(d *daily, addr string) {
		d.topics("Other")
		sends := [][3]string{{"Orders", "A", "1"}, {"Orders", "A", "2"}, {"Orders", "B", "1"}, {"Other", "B", "1"}}
		for _, m := range sends {
			h := testcluster.Send(m[0], 0, message.PropKeys, "shared", message.PropUniqueKey, m[1])
			d.OK(addr, code.SendMessage, h, []byte(m[2]))
		}
		for args, want := range map[string]string{
			"billing":                      "-id is required",
			"billing -id none":             `no message has the id or key "none"`,
			"billing -id A -t Ordrs":       `did you mean "Orders"`,
			"biling -id order-1001":        `did you mean "billing"`,
			"shipping -id order-1001":      `filter "shipped" excludes`,
			"billing -id order-1002":       `this one is "waiting"`,
			"billing -id order-1003":       `this one is "rolled-back"`,
			"billing -id shared -t Orders": "several messages have this key",
			"billing -id B":                "several topics",
			"billing -id B -t Other":       "does not subscribe",
			"billing -id A":                "different messages have this id",
		} {
			d.expect("consumer redeliver "+args, 1, want)
		}
		check.Equal(d.t, "copies", len(d.lines("%RETRY%billing"))+len(d.lines("%RETRY%shipping")), 0)
		newest := regexp.MustCompile(`\w{32}`).FindString(d.expect("consumer redeliver billing -id A", 1))
		d.expect("consumer redeliver billing -id "+newest, 0)
		check.Equal(d.t, "the copy", d.ok("consume %RETRY%billing", ""), "2\n")
	})
}

// The retry topic of pop_Jobs has the name that Apache gives to the retries of pop in Jobs.
func TestARedeliveryReachesOnlyItsPoppingGroup(t *testing.T) {
	withLostOrders(t, func(d *daily, addr string) {
		d.topics("Jobs")
		h := testcluster.Send("Jobs", 0, message.PropKeys, "job", message.PropMultiDispatch, "%LMQ%box")
		d.OK(addr, code.SendMessage, h, []byte("work"))
		groups := map[string]string{"pop": "", "pop_Jobs": "", "fifo": "-ordered"}
		pop := func(group string) string {
			reply := d.Reply(addr, code.PopMessage, &header.PopMessageRequest{
				ConsumerGroup: group, Topic: "Jobs", QueueID: -1, MaxMsgNums: 8, InvisibleTime: 3_600_000,
				PollTime: 2500, BornTime: time.Now().UnixMilli(), Order: groups[group] != "",
			}, nil)
			return fmt.Sprint(testcluster.Texts(d.t, reply))
		}
		for group, flags := range groups {
			d.expect("consumer create "+group+" "+flags, 0)
		}
		for group := range groups {
			check.Equal(d.t, "the first delivery", pop(group), "[work]")
			d.await("find job", group+`\s+in-flight`) // Without a heartbeat, only its first offset shows the group.
		}
		for target := range groups {
			d.expect("consumer redeliver -id job "+target, 0, "no consumer is online")
			for group := range groups {
				want := map[bool]string{true: "[work]", false: "[]"}[group == target]
				check.Equal(d.t, group+" after the redelivery to "+target, pop(group), want)
			}
		}
		end, _ := d.OK(addr, code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: "%LMQ%box"}, nil).Ext("offset")
		check.Equal(d.t, "the end of the LMQ", end, "1")
	})
}

func TestARedeliveryNeedsRightsAndNamesAnAbsentGroup(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create Orders", 0)
		d.expect("consumer create billing", 0)
		d.AwaitRoute("Orders")
		d.expect(`produce Orders -key k < {"n":1}`, 0)
		d.expect("consume Orders -group billing", 0)
		const line = "consumer redeliver billing -topic Orders -id k"
		for i, c := range []struct {
			rights string
			exit   int
		}{
			{"-allow Group:billing=Get,Sub", 1},
			{"-consume Orders -allow Group:other=Get,Sub", 1},
			{"-consume Orders -allow Group:billing=Get", 1},
			{"-consume Orders -allow Group:billing=Get,Sub", 0},
		} {
			d.expect(fmt.Sprintf("user create u%d -password-file - %s < u-secret", i, c.rights), 0)
			d.signAs(fmt.Sprint("u", i), "u-secret")
			d.expect(line, c.exit, []string{"^Sent", "no permission"}[c.exit])
			d.signAs("root", "root-secret")
		}
		d.AwaitRoute("%RETRY%billing")
		copies := d.lines("%RETRY%billing")
		check.Equal(d.t, "copies", len(copies), 1)

		other := map[string]string{"a": "b", "b": "a"}[d.lines("Orders")[0].Broker]
		d.Crash(d.groups[other])
		d.await("consume Orders -count 0", "may be missing")
		d.expect(line, 0, other+" was not searched in full")
		d.expect(line+"2", 1, "not found, but "+other+" was not searched")
		d.expect("consume Orders -where body.n=1", 3, `^{"n":1}`, "search was incomplete")
	})
}
