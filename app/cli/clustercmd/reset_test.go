package clustercmd

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// pullFrom pulls the tag x from the broker group a, as a consumer that has finished all before an offset.
func (d *daily) pullFrom(offset int64) {
	_, _ = d.As("root", "root-secret").Call(d.groups["a"].Addr, code.PullMessage, &header.PullMessageRequest{
		ConsumerGroup: "G", Topic: "T", QueueOffset: offset, CommitOffset: offset, MaxMsgNums: 32,
		SysFlag: rocketmq.PullSubscription | rocketmq.PullCommit, Subscription: "x", ExpressionType: "TAG",
	}, nil)
}

func TestSkipOfOneMessage(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.order("a", "bad", "x")
		d.order("a", "good", "x")
		d.subscribe("c", "CLUSTERING", "TAG", "x")
		d.pullFrom(0)
		time.Sleep(40 * time.Second)
		const skip = "consumer reset G -topic T -skip "
		d.expect("consumer show G", 0, "Stuck", "castor "+skip+"a/0@0$", "takes batches")
		for operand, want := range map[string]string{
			"a": "such as", "c/0@0": "no master", "a/1@0": "does not read", "a/0@2": "no message",
			"b/0@0": "no message", "a/0@0 -undo": "without -to", "a/0@0 -no-skip": "needs -to",
		} {
			d.expect(skip+operand, 1, want)
		}
		d.expect(skip+"a/0@0 -dry-run", 0, "would skip 1 message", "id-bad", "takes batches")
		d.expect(skip+"a/0@0", 0, "still waits for the consumers of T/a/0")
		d.expect(skip+"a/0@0", 1, "is at offset 1")
		d.expect("consumer show G -json", 0, "consumers of T/a/0", `"deadLetters": 1`, `"missedMessages": 0`)
		d.expect("deadletter list G", 0, "id-bad")
		time.AfterFunc(time.Second, func() { d.pullFrom(0) })
		d.expect("consumer reset G -topic T -undo", 0, "The consumers have followed")
	})
}

func TestSkipOfAMessageWithinABatch(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		for _, name := range []string{"first", "second", "bad", "last"} {
			d.order("a", name, "x")
		}
		d.subscribe("c", "CLUSTERING", "TAG", "x")
		d.pullFrom(0)
		const skip = "consumer reset G -topic T -skip a/0@2"
		d.expect(skip+" -dry-run", 0, "would skip 1 message and repeat 0", "id-bad", "^a 0 0 0 1 0$",
			"stays at offset 0", "!takes batches")
		time.AfterFunc(time.Second, func() { d.pullFrom(0) })
		d.expect(skip, 0, "The consumers have followed")
		d.expect(skip, 1, "skipped already")
		d.expect("consumer show G -json", 0, `"deadLetters": 1`, `"missedMessages": 0`, `"lag": 4`)
		d.expect("deadletter list G", 0, "id-bad", "!id-first")
		h := &header.PullMessageRequest{ConsumerGroup: "G", Topic: "T", MaxMsgNums: 32}
		pulled := func() string {
			return strings.Join(regexp.MustCompile(`body-[a-z]+`).FindAllString(
				string(d.call("a", code.PullMessage, h, "").Body), -1), " ")
		}
		check.Equal(t, "pulled", pulled(), "body-first body-second body-last")
		time.AfterFunc(time.Second, func() { d.pullFrom(0) })
		d.expect("consumer reset G -topic T -undo", 0, "The consumers have followed")
		check.Equal(t, "after the undoing", pulled(), "body-first body-second body-bad body-last")
	})
}

func TestResetNamesItsInstantAndWhatItWaitsFor(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.order("a", "old", "x")
		d.commit("a", 1)
		d.expect("consumer reset G -topic T -to 1999-06-15T12:00:00Z", 0,
			`from 1999-06-1\dT\d\d:\d\d:00[Z+-]`, "No consumer is online")
		d.expect("consumer show G", 0, "A reset of T/a/0, T/b/0 applies when")
	})
}

func TestShowMentionsAFilterWithoutMatches(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.subscribe("c", "CLUSTERING", "TAG", "x")
		for range 20 {
			d.order("a", "other", "y")
		}
		d.pullFrom(0)
		d.commit("a", 20)
		d.expect("consumer show G", 0, "Keeping up", "none of the last 20 messages of T")
	})
}

func TestResetNamesAConsumerThatHasIgnoredIt(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		says := func(line, words string, want bool) {
			_, text := d.try(line, "")
			check.Equal(t, words+" in "+text, strings.Contains(text, words), want)
		}
		d.order("a", "m", "x")
		d.order("a", "m", "x")
		d.subscribe("c", "CLUSTERING", "TAG", "x")
		d.pullFrom(0)
		time.AfterFunc(time.Second, func() {
			consumer := d.As("root", "root-secret")
			for range 4 { // A consumer with offsets of its own commits none in its pulls.
				h := &header.PullMessageRequest{ConsumerGroup: "G", Topic: "T", MaxMsgNums: 32}
				_, _ = consumer.Call(d.groups["a"].Addr, code.PullMessage, h, nil)
			}
		})
		says("consumer reset G -topic T -to latest", "T/a/0 have ignored", true)
		says("consumer show G", "T/a/0 have ignored", true)
		says("consumer reset G -topic T -to latest -force", "still waits", true)
		says("consumer show G", "have ignored", false)
	})
}
