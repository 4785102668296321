package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestMasterLearnsWhatAFollowerHasServed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.putTopic("T", "")
		g.master.putGroupAt("G", "T", 0)
		g.master.client.send("T", 0, "taken")
		time.Sleep(time.Second)
		for _, b := range []*testBroker{g.master, g.follower, g.other} {
			b.memberOfType(body.ConsumeActively, "c", "T", "*")
		}
		_, read := g.other.client.pull("G", "T", 0, 0)
		end := int64(len(read))
		check.Equal(t, "it has read some", end > 0, true)
		knows := func(master *testBroker) {
			t.Helper()
			time.Sleep(3 * time.Second)
			reply := master.client.ok(code.GetBacklogs, nil, &adminext.BacklogQuery{Groups: []string{"G"}})
			check.Equal(t, "uncommitted", decode[adminext.Backlogs](t, reply.Body).Groups[0].Uncommitted, end)
		}
		knows(g.master)
		g.beginSwitch()
		knows(g.follower)

		g.follower.offsets.AddServed([]offset.Served{
			{Key: offset.Key{Group: "G", Topic: "T"}, End: 9}, {Key: offset.Key{Group: "deleted", Topic: "T"}, End: 1},
		})
		check.Equal(t, "beyond the queue", g.follower.offsets.PullOffset("G", "T", 0), end)
		check.Equal(t, "of a deleted group", g.follower.offsets.PullOffset("deleted", "T", 0), -1)
	})
}

func TestCommitAtAFollowerProvesOnlyThatItsSenderReads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.putTopic("T", "")
		g.master.client.sendTagged("paid refunded paid")
		listener := g.follower.member("listener", "T", "paid")
		g.follower.memberOfType(body.ConsumeActively, "lite", "T", "*")
		g.master.member("listener", "T", "paid")
		g.master.memberOfType(body.ConsumeActively, "lite", "T", "*")
		listener.ok(code.UpdateConsumerOffset, commitOf(0), nil)
		listener.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		check.Equal(t, "members", fmt.Sprint(listener.list("G")), "[listener lite]")
	})
}

// Each script begins with ten messages, and returns the master at which they then expire.
func TestConsumerMissesTheSameAtAFollower(t *testing.T) {
	pullTwo := func(p *peer) {
		h := pullRequest("G", "T", 0, 0)
		h.MaxMsgNums = 2
		p.call(code.PullMessage, h, nil)
	}
	for name, script := range map[string]func(g *trio, p *peer) *testBroker{
		"after an expiry": func(g *trio, p *peer) *testBroker {
			pullTwo(p)
			p.ok(code.UpdateConsumerOffset, commitOf(2), nil)
			g.master.expire(0, 5)
			time.Sleep(2 * time.Second)
			p.pull("G", "T", 0, 2)
			p.ok(code.UpdateConsumerOffset, commitOf(5), nil)
			p.pull("G", "T", 0, 5)
			return g.master
		},
		"after a pause and a switch": func(g *trio, p *peer) *testBroker {
			p.pull("G", "T", 0, 0)
			time.Sleep(70 * time.Second)
			g.beginSwitch()
			return g.follower
		},
		"in a replay": func(g *trio, p *peer) *testBroker {
			p.pull("G", "T", 0, 0)
			p.ok(code.UpdateConsumerOffset, commitOf(10), nil)
			g.master.client.resetQueue(0, 0)
			time.Sleep(50 * time.Millisecond)
			p.pull("G", "T", 0, 10)
			time.Sleep(2 * time.Second)
			pullTwo(p)
			return g.master
		},
	} {
		var missed [2]string
		t.Cleanup(func() { check.Equal(t, name, missed[1], missed[0]) })
		for i, place := range []string{"master", "follower"} {
			t.Run(name+" at the "+place, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					g := startTrio(t, nil)
					g.master.putGroupAt("G", "T", 0)
					for len(g.master.all("T", 0)) < 10 {
						g.master.client.send("T", 0, "m")
					}
					time.Sleep(1300 * time.Millisecond)
					master := script(g, []*testBroker{g.master, g.other}[i].client)
					time.Sleep(3 * time.Second)
					master.expire(0, 10)
					time.Sleep(3 * time.Second)
					missed[i] = master.client.missed()
				})
			})
		}
	}
}

// startTrioWithFourMessages returns a broker group in which G has four messages of queue 0 of T before it.
func startTrioWithFourMessages(t *testing.T) *trio {
	g := startTrio(t, nil)
	g.master.putGroupAt("G", "T", 0)
	for len(g.master.all("T", 0)) < 4 {
		g.master.client.send("T", 0, "m")
	}
	time.Sleep(time.Second)
	return g
}

func TestAReportOfPullsFromBeforeAResetDoesNotTakeItBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrioWithFourMessages(t)
		member := g.master.member("c", "T", "*")
		g.other.member("c", "T", "*").pull("G", "T", 0, 0)
		member.ok(code.UpdateConsumerOffset, commitOf(4), nil)
		time.Sleep(2 * time.Second)
		g.master.client.resetQueue(0, 0)
		first := pullRequest("G", "T", 0, 0)
		first.MaxMsgNums = 1
		member.ok(code.PullMessage, first, nil)
		time.Sleep(2 * time.Second)
		g.beginSwitch() // The other replica tells the new master of its recent pulls.
		time.Sleep(3 * time.Second)
		check.Equal(t, "after the old commit", g.follower.member("c", "T", "*").commits(4), int64(0))
	})
}

// withMemberAtAFollower runs a test in which a member has followed a reset to offset 2 of six, and pulls at g.other.
func withMemberAtAFollower(t *testing.T, test func(g *trio, member *peer)) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.putGroupAt("G", "T", 0)
		for len(g.master.all("T", 0)) < 6 {
			g.master.client.send("T", 0, "m")
		}
		g.master.member("c", "T", "*")
		member := g.other.member("c", "T", "*")
		g.master.client.resetQueue(0, 2)
		time.Sleep(time.Second)
		member.pullOne(0)
		member.pullOne(2)
		time.Sleep(3 * time.Second)
		test(g, member)
	})
}

func (p *peer) pullOne(offset int64) {
	h := pullRequest("G", "T", 0, offset)
	h.MaxMsgNums = 1
	p.call(code.PullMessage, h, nil)
}

func TestAFencedMemberAtAFollowerCommitsWhatItHasJustPulled(t *testing.T) {
	for name, from := range map[string]int64{"it goes on": 3, "it seeks back": 0} {
		t.Run(name, func(t *testing.T) {
			withMemberAtAFollower(t, func(g *trio, member *peer) {
				member.pullOne(from)
				member.ok(code.UpdateConsumerOffset, commitOf(from+1), nil)
				check.Equal(t, "at once", g.master.offset("G", "T", 0), from+1)
			})
		})
	}
}

func TestAMemberAtAFollowerCommitsWhatItHasJustPulledOfARecreatedTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		fill := func(n int) {
			for len(g.master.all("T", 0)) < n {
				g.master.client.send("T", 0, "m")
			}
			time.Sleep(3 * time.Second)
		}
		g.master.putGroupAt("G", "T", 0)
		fill(6)
		g.master.member("c", "T", "*")
		member := g.other.member("c", "T", "*")
		member.pull("G", "T", 0, 0)
		member.ok(code.UpdateConsumerOffset, commitOf(6), nil)
		g.master.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
		g.master.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
		fill(3)
		member.pullOne(6)
		member.pullOne(0)
		time.Sleep(3 * time.Second)
		member.pullOne(1)
		member.ok(code.UpdateConsumerOffset, commitOf(2), nil)
		check.Equal(t, "at once", g.master.offset("G", "T", 0), int64(2))
	})
}

func TestANewMastersReadingFromBeforeAResetExplainsNoCommit(t *testing.T) {
	for name, c := range map[string]struct{ at, target int64 }{"a skip": {1, 4}, "a replay": {4, 1}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startTrioWithFourMessages(t)
				member := g.master.member("c", "T", "*")
				g.follower.member("c", "T", "*").pull("G", "T", 0, 0)
				member.commits(c.at)
				g.master.client.resetQueue(0, c.target)
				member.pullOne(3)
				member.pullOne(c.target)
				time.Sleep(2 * time.Second)
				g.beginSwitch()
				time.Sleep(3 * time.Second)
				check.Equal(t, "after the old commit", g.follower.member("c", "T", "*").commits(c.at), c.target)
			})
		})
	}
}

func TestAResetJustAfterAFailoverFencesOnlyTheMembersThatRan(t *testing.T) {
	for sender, want := range map[string]int64{"absent": 4, "later": 1, "a tool": 1} {
		t.Run(sender, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startTrio(t, nil)
				g.master.putGroupAt("G", "T", 0)
				for len(g.master.all("T", 0)) < 4 {
					g.master.client.send("T", 0, "m")
				}
				g.master.member("back", "T", "*")
				g.master.member("absent", "T", "*")
				time.Sleep(time.Second)
				g.beginSwitch()
				time.Sleep(40 * time.Second)
				back := g.follower.member("back", "T", "*")
				g.follower.client.resetQueue(0, 4)
				back.pullOne(0)
				back.pullOne(4)
				time.Sleep(time.Second)
				p := g.follower.client
				if sender != "a tool" {
					p = g.follower.member(sender, "T", "*")
				}
				check.Equal(t, "the offset", p.commits(1), want)
			})
		})
	}
}
