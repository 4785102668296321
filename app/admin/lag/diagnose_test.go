package lag

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func describe(g *Group) string {
	findings := g.Diagnose()
	text := findings[0].State + ":"
	for _, f := range findings {
		text = strings.TrimSpace(text + " " + f.String())
	}
	return strings.TrimSpace(text)
}

// late returns a group with two clients and one queue for each lag. Those with lag are late.
func late(lags ...int64) *Group {
	g := &Group{Backlog: adminext.Backlog{Group: "G", Clients: 2, QueueCount: len(lags)}}
	g.Rates = &adminext.Rates{Produced: 8.4, Completed: 2.5}
	for id, lag := range lags {
		q := adminext.QueueBacklog{Topic: "T", ID: int32(id), Lag: lag}
		g.Queues = append(g.Queues, Queue{QueueBacklog: q, Broker: "b"})
		if g.Lag += lag; lag > 0 {
			g.LateQueues++
		}
	}
	return g
}

func stick(g *Group, ids ...int) {
	for _, id := range ids {
		g.Queues[id].StillMs, g.StuckQueues = 90_000, g.StuckQueues+1
	}
}

// hold has one client report for each list of queue ids. The id -1 is a share of all queues.
func hold(g *Group, ids ...[]int32) {
	members := &body.ConsumerConnection{ConsumeType: body.ConsumePassively}
	infos := make([]*body.ConsumerRunningInfo, len(ids))
	for i, own := range ids {
		members.ConnectionSet = append(members.ConnectionSet, body.Connection{ClientID: fmt.Sprint("c", i)})
		if own != nil {
			infos[i] = &body.ConsumerRunningInfo{MqTable: map[body.MessageQueue]body.ProcessQueueInfo{}}
		}
		for _, id := range own {
			infos[i].MqTable[body.MessageQueue{Topic: "T", BrokerName: "b", QueueID: id}] = body.ProcessQueueInfo{}
		}
	}
	g.assign(members, infos)
}

func TestDiagnose(t *testing.T) {
	const tooSlow = "It completes 2.5 messages a second, while 8.4 are produced."
	const stuckKey = `Stuck keys: 2, with 7 messages behind them. Among them: "a\n" (T/1@4, +6).`
	stickKey := func(g *Group) {
		g.StuckKeyCount, g.BehindStuckKeys = 2, 7
		g.StuckKeys = []adminext.StuckKey{{Topic: "T", QueueID: 1, Offset: 4, Key: "a\n", Waiting: 6}}
	}
	for _, c := range []struct {
		lags   []int64
		change func(*Group)
		want   string
	}{
		{nil, func(*Group) {}, "Keeping up:"},
		{nil, func(g *Group) { g.Clients, g.Rates = 0, nil }, "Idle:"},
		{nil, func(g *Group) { g.Clients, g.Lag = 0, 5 }, "Keeping up:"}, // It commits without heartbeats.
		{nil, func(g *Group) { g.DeadLetters = 120 }, "Dead letters: Dead letters to resend or dismiss: 120."},
		{nil, func(g *Group) { g.Retries = 2 }, "Retrying: Failed messages that wait for a retry: 2."},
		{nil, func(g *Group) { g.Rates.Failed = 1 }, "Retrying: Messages fail at a rate of 1.0 a second."},
		{nil, func(g *Group) { g.Rates.Failed = 1.0 / 60 }, "Retrying: Messages fail at a rate of 0.02 a second."},
		{nil, func(g *Group) { g.DeadLetters = Unknown }, "Unknown: The dead letters could not be counted."},
		{nil, func(g *Group) { g.MoreMisses = true }, "Unknown: The missed messages could not be counted."},
		{nil, func(g *Group) { g.Misses = []adminclient.BrokerMiss{{Miss: adminext.Miss{Count: 3}}} },
			"Missed: Missed messages to look into and dismiss: 3."},
		{nil, func(g *Group) { g.MoreRetries = true }, "Unknown: A broker is still counting the waiting retries."},
		{nil, func(g *Group) { g.Broadcast = true }, "Unknown: Broadcasting clients keep their own offsets."},
		{nil, func(g *Group) { g.AgeMs = -1 }, "Unknown: The age of the oldest message could not be read."},
		{[]int64{9}, func(g *Group) { g.Clients = 0 }, "No consumer: No consumer is online."},
		{[]int64{9}, func(g *Group) { g.Disabled = true },
			"Disabled: The consumer group's settings forbid consuming. " +
				"To let it consume again: castor consumer update G -enabled=true"},
		{[]int64{9}, func(g *Group) { g.ColdReads = true }, "Throttled: The limit on cold reads delays it."},
		{[]int64{9}, func(g *Group) { g.Rates = nil }, "Behind: Messages have waited for more than 15 s."},
		{[]int64{9, 9}, func(*Group) {}, "Too slow: " + tooSlow},
		{[]int64{9, 9}, func(g *Group) { stick(g, 1) }, "Too slow: " + tooSlow},
		{[]int64{9, 9}, func(g *Group) { hold(g, []int32{0}, []int32{1}) }, "Too slow: " + tooSlow},
		{[]int64{9, 9}, func(g *Group) { hold(g, []int32{0, 1}, []int32{}) }, "Too slow: " + tooSlow},
		{[]int64{9, 9}, func(g *Group) { hold(g, []int32{0}, nil) }, "Too slow: " + tooSlow},
		{[]int64{9, 0}, func(*Group) {}, "Too slow: " + tooSlow + " Only 1 of 2 queues are behind."},
		{[]int64{900}, func(g *Group) { g.Rates.Completed = 18.4 },
			"Catching up: At this rate it catches up in 1 min 31 s."},
		{[]int64{9}, func(g *Group) { g.Rates.Completed, g.Trend = 18.4, []int64{900, 1, 5, 9} },
			"Too slow: The lag has grown by 8 in the last 20 s."},
		{[]int64{9, 9}, func(g *Group) { hold(g, []int32{0}, []int32{}) },
			"No consumer: Queues with lag and without a consumer: 1, such as T/b/1."},
		{[]int64{1, 50, 49}, func(g *Group) { hold(g, []int32{0}, []int32{1, 2}) },
			"Slow client: The client c1 holds 99% of the lag. " + tooSlow},
		{[]int64{9, 9}, func(g *Group) {
			hold(g, []int32{-1}, []int32{-1})
			g.Members[0].ConsumeMs, g.Members[1].ConsumeMs = 3, 400
		}, "Slow client: The client c1 takes 400 ms for a message, and the others at most 3 ms. " + tooSlow},
		{[]int64{0, 9}, func(g *Group) { stick(g, 1); hold(g, []int32{0}, []int32{1}) },
			"Stuck: The queue T/b/1 has stayed at offset 0 for 1 min 30 s."},
		{nil, stickKey, "Stuck: " + stuckKey},
		{[]int64{9}, stickKey, "Stuck: " + stuckKey + " " + tooSlow},
		{[]int64{9}, func(g *Group) { stickKey(g); g.Quota = "Group:G" },
			"Stuck: " + stuckKey + " The quota of Group:G limits its reads."},
		{nil, func(g *Group) { g.FullQueues, g.LongestKeys = 1, []adminext.StuckKey{{Topic: "T", Waiting: 9000}} },
			"Behind: Queues that deliver no further keys, because too many messages wait for an earlier one of " +
				`their key: 1. Keys with the most messages: "" (T/0@0, +9000).`},
		{[]int64{0, 9, 9}, func(g *Group) { stick(g, 1, 2) }, "Stuck: Queues that do not move: 2 of 3, such as T/b/1."},
		{[]int64{9, 9}, func(g *Group) { stick(g, 0, 1); g.Rates.Completed = 0 },
			"Stalled: Consumers are online, but have completed nothing for 1 min."},
	} {
		g := late(c.lags...)
		c.change(g)
		check.Equal(t, "diagnosis", describe(g), c.want)
	}
}

func TestQueuesOfAStaticTopicAreNotOrphans(t *testing.T) {
	g, logical := late(9), body.MessageQueue{Topic: "T", BrokerName: cluster.StaticBrokerName("")}
	info := &body.ConsumerRunningInfo{MqTable: map[body.MessageQueue]body.ProcessQueueInfo{logical: {}}}
	g.assign(&body.ConsumerConnection{ConnectionSet: make([]body.Connection, 1)}, []*body.ConsumerRunningInfo{info})
	check.Equal(t, "state", g.Diagnose()[0].State, "Too slow")
}

func TestWorstFirst(t *testing.T) {
	var groups []*Group
	for name, b := range map[string]adminext.Backlog{
		"idle": {}, "well": {Clients: 1, Lag: 900}, "unknown": {Denied: true}, "retrying": {Clients: 1, Retries: 1},
		"absent": {Lag: 1}, "longer absent": {Lag: 2},
	} {
		b.Group = name
		groups = append(groups, &Group{Backlog: b})
	}
	SortWorstFirst(groups)
	var names []string
	for _, g := range groups {
		names = append(names, g.Group)
	}
	check.Equal(t, "order", strings.Join(names, ", "), "longer absent, absent, retrying, unknown, well, idle")
}

func TestBrokersAreSummed(t *testing.T) {
	var g Group
	rates := &adminext.Rates{Produced: 2, Completed: 1}
	for _, b := range []adminext.Backlog{
		{Lag: 5, AgeMs: 7, Rates: rates, Topics: []string{"T"}},
		{Lag: 3, Clients: 2, Trend: []int64{0, 1, 2, 3}, Rates: rates, Topics: []string{"A", "T"}},
		{Lag: 20, Clients: 1, Trend: []int64{30, 10, 20}, Rates: rates},
	} {
		g.add(adminclient.Broker{}, &b)
	}
	check.Equal(t, "sums", fmt.Sprint(g.Lag, g.AgeMs, g.Clients, g.Trend, *g.Rates, g.Topics),
		"28 7 2 [36 17 28] {6 3 0 false} [A T]")
	g.add(adminclient.Broker{}, &adminext.Backlog{AgeMs: adminext.UnknownAge})
	g.add(adminclient.Broker{}, &adminext.Backlog{AgeMs: 9, Rates: rates})
	check.Equal(t, "rates of which a part is unknown", g.Rates, nil)
	check.Equal(t, "an age of which a part is unknown", g.AgeMs, adminext.UnknownAge)
}

func TestDuration(t *testing.T) {
	for seconds, want := range map[time.Duration]string{0: "0 s", 70: "1 min 10 s", 3600: "1 h", 266400: "3 d 2 h"} {
		check.Equal(t, "text", Duration(seconds*time.Second).String(), want)
	}
}

func TestReadButNotCommittedIsKeepingUp(t *testing.T) {
	g := late()
	g.Lag, g.Uncommitted, g.Untaken = 9, 4, 5
	check.Equal(t, "findings", describe(g), "Keeping up: Messages that are read but not committed: 4. "+
		"Messages in queues that no member asks for: 5.")
}

func TestOnlyTheVerdictCanBeWell(t *testing.T) {
	g := &Group{Backlog: adminext.Backlog{Lag: 9, Uncommitted: 4, Untaken: 5}}
	var states []string
	for _, f := range g.Diagnose() {
		states = append(states, f.State)
	}
	check.Equal(t, "states", strings.Join(states, ", "), "No consumer, Note, Note")
}

func TestMessagesAreGivenUpLast(t *testing.T) {
	g := &Group{GiveUps: []cmdline.Line{cmdline.Build("castor consumer unsubscribe G")}, Absent: []string{"b"}}
	text := describe(g)
	check.Equal(t, text, strings.HasSuffix(text, "castor consumer unsubscribe G"), true)
}

func TestASilentBrokerMayHaveTheConsumers(t *testing.T) {
	g := &Group{Silent: []string{"b"}, Backlog: adminext.Backlog{Lag: 3, LateQueues: 1, StuckQueues: 1}}
	check.Equal(t, describe(g), g.Verdict().Reason, silent)
}

// The console joins the reasons, and many end with a number.
func TestNoReasonBeginsWithAFigure(t *testing.T) {
	for _, r := range Reasons {
		check.Equal(t, r.Format, strings.HasPrefix(r.Format, "%"), false)
	}
}

func TestTheNewestTrendCorrectsRatesThatIncludeAPause(t *testing.T) {
	f := func(rates adminext.Rates, trend []int64, want string) {
		t.Helper()
		g := &Group{Backlog: adminext.Backlog{
			Clients: 1, Lag: 600, QueueCount: 1, LateQueues: 1, Rates: &rates, Trend: trend,
		}}
		check.Equal(t, "verdict", g.Verdict().String(), want)
	}
	const slow = "It completes 15.0 messages a second, while 20.0 are produced."
	diluted := adminext.Rates{Produced: 20, Completed: 15}
	f(diluted, []int64{1000, 800, 600}, "At this rate it catches up in 31 s.")
	f(diluted, []int64{5000, 550, 600}, slow) // A reset.
	f(adminext.Rates{Produced: 20, Early: true}, nil, "Messages have waited for more than 15 s.")
}

func TestAHealthyGroupBuildsNoCommand(t *testing.T) {
	g := late(0)
	forVerdict := testing.AllocsPerRun(10, func() { g.Verdict() })
	forCommand := testing.AllocsPerRun(10, func() { cmdline.Build("castor consumer update %s -enabled=true", g.Group) })
	if forVerdict >= forCommand {
		t.Errorf("the verdict takes %v allocations, and a command %v", forVerdict, forCommand)
	}
}
