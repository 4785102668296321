package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// withMemberAt runs a test in which a member of G has pulled all four messages of a queue, and is at an offset.
func withMemberAt(t *testing.T, at int64, test func(popBroker, *peer)) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 2)
		p := b.member("c", "T", "*")
		b.fill(0, "a b c d")
		p.pullAsMember("T", 0)
		p.commits(at)
		time.Sleep(noted)
		test(b, p)
	})
}

// commits returns the stored offset after a commit.
func (p *peer) commits(offset int64) int64 {
	p.ok(code.UpdateConsumerOffset, commitOf(offset), nil)
	return p.b.offset("G", "T", 0)
}

func (p *peer) pullCommitting(offset, commit int64) code.Response {
	h := pullRequest("G", "T", 0, offset)
	h.SysFlag |= pullCommit
	h.CommitOffset = commit
	return code.Response(p.call(code.PullMessage, h, nil).Code)
}

func TestResetOutlastsTheLastCommitOfAConsumerThatWasTold(t *testing.T) {
	withMemberAt(t, 4, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 1)
		b.equal("told", p.pullCommitting(4, 4), code.PullOffsetMoved)
		time.Sleep(time.Second)
		b.equal("after the commit of its shutdown", p.commits(4), int64(1))
		b.restart()
		p = b.member("next", "T", "*")
		b.equal("a consumer that starts at the target", p.pullCommitting(1, 1), code.Success)
		b.equal("its first commit", p.commits(4), int64(4))
	})
}

func TestResetBeyondTheEndSkipsNoLaterMessage(t *testing.T) {
	withMemberAt(t, 2, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 5)
		b.fill(0, "e f")
		b.equal("pulled", p.pullAsMember("T", b.offset("G", "T", 0)), "[] 4")
		b.equal("pulled again", p.pullAsMember("T", 4), "[e f] 6")
	})
}

func TestResetIgnoresALateCommitInAPull(t *testing.T) {
	withMemberAt(t, 1, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 4)
		for _, step := range [][3]int64{{4, 4, 4}, {4, 2, 4}, {2, 2, 2}} { // The last is a seek.
			p.pullCommitting(step[0], step[1])
			time.Sleep(time.Second)
			b.equal(fmt.Sprint("after a pull and a commit at ", step[:2]), b.offset("G", "T", 0), step[2])
		}
	})
}

func TestResetIgnoresACommitFromBeforeAnEarlierReset(t *testing.T) {
	for name, c := range map[string]struct {
		at, target, late int64
		resets           [][2]int64
	}{
		"two skips":     {1, 4, 2, [][2]int64{{0, 3}, {0, 4}}},
		"two replays":   {4, 1, 4, [][2]int64{{0, 0}, {0, 1}}},
		"three resets":  {0, 4, 1, [][2]int64{{0, 2}, {0, 3}, {0, 4}}},
		"another queue": {1, 4, 2, [][2]int64{{0, 4}, {1, 0}}},
	} {
		t.Run(name, func(t *testing.T) {
			withMemberAt(t, c.at, func(b popBroker, p *peer) {
				for _, r := range c.resets {
					b.client.resetQueue(int32(r[0]), r[1])
				}
				p.pullAsMember("T", 3)
				h := pullRequest("G", "T", 0, c.target)
				h.MaxMsgNums = 1
				p.call(code.PullMessage, h, nil)
				time.Sleep(time.Second)
				b.equal("after a late commit", p.commits(c.late), c.target)
			})
		})
	}
}

func TestAFencedCommitCountsOnceAFollowerHasServedItsMessages(t *testing.T) {
	for name, replay := range map[string]func(b popBroker){
		"a replay": func(b popBroker) { b.client.resetQueue(0, 0) },
		"an undone skip": func(b popBroker) {
			b.client.resetQueue(0, 0)
			b.client.resetQueue(0, 4)
			b.client.undo(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withMemberAt(t, 4, func(b popBroker, p *peer) {
				replay(b)
				h := pullRequest("G", "T", 0, 0)
				h.MaxMsgNums = 1
				p.ok(code.PullMessage, h, nil)
				time.Sleep(time.Hour)
				p = b.member("c", "T", "*")
				b.equal("however late", p.commits(4), int64(0))
				b.offsets.AddServed([]offset.Served{{Key: offset.Key{Group: "G", Topic: "T"}, End: 4}})
				b.equal("after the follower's report", p.commits(4), int64(4))
			})
		})
	}
}

func TestResetReachesAConsumerThatIsStuckBeforeItsTarget(t *testing.T) {
	withMemberAt(t, 3, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 4)
		b.equal("with the skipped message", p.pullCommitting(4, 3), code.PullOffsetMoved)
		time.Sleep(time.Second)
		p = b.member("c", "T", "*") // That answer was lost with its connection.
		b.equal("on the next connection", p.pullCommitting(4, 3), code.PullOffsetMoved)
		b.equal("without it", p.pullCommitting(4, 4), code.PullNotFound)
	})
}

func TestResetGivesWayToAConsumerWithItsOwnOffsets(t *testing.T) {
	withMemberAt(t, 0, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 1)
		for _, want := range []string{"[] 1", "[d] 4"} {
			b.equal("pulled", p.pullAsMember("T", 3), want)
			time.Sleep(time.Second)
		}
		b.equal("committed", p.commits(4), int64(4))
	})
}

func TestResetNeverGivesWayToAPushConsumer(t *testing.T) {
	withMemberAt(t, 3, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 1)
		for range 5 {
			b.equal("the answer", p.pullCommitting(4, 3), code.PullOffsetMoved)
			time.Sleep(time.Second)
		}
	})
}

func TestResetFencesAMemberThatIsReconnecting(t *testing.T) {
	withMemberAt(t, 1, func(b popBroker, _ *peer) {
		time.Sleep(3 * time.Minute)
		b.member("other", "T", "*")
		b.member("c", "T", "*").Drop(b.Addr())
		time.Sleep(25 * time.Second)
		b.client.resetQueue(0, 4)
		p := b.member("c", "T", "*")
		p.pullAsMember("T", 3)
		p.pullAsMember("T", 4)
		time.Sleep(time.Second)
		b.equal("after its late commit", p.commits(2), int64(4))
	})
}

func TestResetOutlastsTheBufferOfALitePullConsumer(t *testing.T) {
	withMemberAt(t, 1, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 4)
		p.pullAsMember("T", 3)
		p.pullAsMember("T", 4)
		time.Sleep(time.Second)
		b.equal("pending", len(b.store.State.Resets()), 0)
		b.equal("after a commit from the buffer", p.commits(2), int64(4))
		b.restart()
		b.connect().oneway(code.UpdateConsumerOffset, commitOf(3), nil) // As every official consumer commits.
		time.Sleep(time.Second)
		b.equal("before a heartbeat to the next master", b.offset("G", "T", 0), int64(4))
		p = b.member("c", "T", "*")
		p.pullAsMember("T", 0)
		b.equal("after a seek", p.commits(1), int64(1))
	})
}

func TestResetAdmitsACommitThatNoBufferCanHold(t *testing.T) {
	withMemberAt(t, 2, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 4)
		p.pullCommitting(4, 4)
		time.Sleep(time.Second)
		b.equal("before the former offset", p.commits(1), int64(1))
	})
}

func TestResetIgnoresACommitAheadOfItsReplay(t *testing.T) {
	withMemberAt(t, 4, func(b popBroker, p *peer) {
		b.client.resetQueue(0, 0)
		p.pullAsMember("T", 4)
		time.Sleep(time.Second)
		h := pullRequest("G", "T", 0, 0)
		h.MaxMsgNums = 2
		p.ok(code.PullMessage, h, nil)
		b.equal("the consumer's", p.commits(4), int64(0))
		time.Sleep(3 * time.Minute)
		b.member("c", "T", "*")
		check.NoError(b.t, b.connect().Oneway(b.t.Context(), b.Addr(), code.UpdateConsumerOffset, commitOf(4), nil))
		time.Sleep(time.Second)
		b.equal("its commit on a connection without heartbeats", b.offset("G", "T", 0), int64(0))
		b.equal("a tool's", b.connect().commits(4), int64(4))
	})
}

func TestResetIsSentOnceToAConsumerThatOnlyCommits(t *testing.T) {
	withMemberAt(t, 0, func(b popBroker, p *peer) {
		b.fill(1, "e")
		p.ok(code.PullMessage, pullRequest("G", "T", 1, 0), nil)
		other := b.member("other", "T", "*")
		toEnd := &header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: -1}
		b.client.ok(code.InvokeBrokerToResetOffset, toEnd, nil)
		second := commitOf(0)
		second.QueueID.V = 1
		for range 10 {
			p.commits(0)
			p.ok(code.UpdateConsumerOffset, second, nil)
			time.Sleep(5 * time.Second)
		}
		for member, want := range map[*peer]string{p: "[4 1]", other: "[]"} {
			var offsets []int64
			for len(member.pushed) > 0 {
				if sent := <-member.pushed; sent.code == code.ResetConsumerClientOffset {
					table := decode[body.ResetOffsetBody](b.t, []byte(sent.body)).OffsetTable
					offsets = append(offsets, table[mq(0)], table[mq(1)])
				}
			}
			check.Equal(b.t, "sent", fmt.Sprint(offsets), want)
		}
	})
}

func TestResetIsSentToAConsumerThatGotStuckUnderAnEarlierMaster(t *testing.T) {
	withMemberAt(t, 0, func(b popBroker, p *peer) {
		p.commits(0)
		time.Sleep(time.Minute)
		b.restart()
		p = b.member("c", "T", "*")
		b.client.resetQueue(0, 4)
		for range 10 {
			p.commits(0)
			time.Sleep(5 * time.Second)
		}
		sent := 0
		for len(p.pushed) > 0 {
			if (<-p.pushed).code == code.ResetConsumerClientOffset {
				sent++
			}
		}
		b.equal("resets sent", sent, 1)
	})
}

func TestResetIsNotSentToASuspendedConsumer(t *testing.T) {
	for name, target := range map[string]int64{"a replay": 0, "a skip": 6} {
		t.Run(name, func(t *testing.T) {
			withMemberAt(t, 4, func(b popBroker, p *peer) {
				b.fill(0, "e f")
				b.client.resetQueue(0, target)
				for range 12 {
					b.equal("the offset", p.commits(4), target)
					time.Sleep(5 * time.Second)
				}
				for len(p.pushed) > 0 {
					b.equal("is a reset", (<-p.pushed).code == code.ResetConsumerClientOffset, false)
				}
				b.equal("when it resumes", p.pullAsMember("T", 4), fmt.Sprint("[] ", target))
			})
		})
	}
}

func TestResetDoesNotFenceWhoComesLater(t *testing.T) {
	// skipped runs a test after a skip from 1 to 4, whose only member has stopped before it.
	skipped := func(name string, test func(popBroker)) {
		t.Run(name, func(t *testing.T) {
			withMemberAt(t, 1, func(b popBroker, p *peer) {
				time.Sleep(3 * time.Minute)
				p.leaveG("c")
				b.client.resetQueue(0, 4)
				test(b)
			})
		})
	}
	skipped("a job's seek", func(b popBroker) {
		job := b.member("job", "T", "*")
		b.equal("its first pull", job.pullAsMember("T", 1), "[] 4")
		time.Sleep(time.Second)
		b.equal("after its seek", job.pullAsMember("T", 1), "[b c d] 4")
	})
	skipped("a later member's commit", func(b popBroker) {
		later := b.member("later", "T", "*")
		later.pullCommitting(4, 4)
		time.Sleep(time.Second)
		b.equal("the offset", later.commits(2), int64(2))
	})
	skipped("a tool's commit", func(b popBroker) {
		b.member("later", "T", "*").pullCommitting(4, 4)
		time.Sleep(time.Second)
		b.equal("the offset", b.connect().commits(1), int64(1))
	})
}

func TestResetAtANewMasterFencesAMemberThatItDoesNotKnowYet(t *testing.T) {
	withMemberAt(t, 1, func(b popBroker, _ *peer) {
		b.restart()
		b.client.resetQueue(0, 4)
		p := b.member("c", "T", "*")
		p.pullAsMember("T", 3)
		p.pullAsMember("T", 4)
		time.Sleep(time.Second)
		b.equal("after a commit from the buffer", p.commits(2), int64(4))
	})
}

func TestResetEndsAtAPopThatFindsNothing(t *testing.T) {
	withMemberAt(t, 0, func(b popBroker, _ *peer) {
		b.client.resetQueue(0, 4)
		b.pop("")
		time.Sleep(time.Second)
		b.equal("pending", len(b.store.State.Resets()), 0)
	})
}
