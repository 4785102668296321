package mqadmin

import (
	"fmt"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// The functions of this file say what a command line is about to destroy, for the question that
// is asked on a terminal. They change nothing. An empty result means that nothing is lost.

// loses returns such a function for a text in which each %s is the value of an option.
func loses(format string, keys ...string) func(*tool) string {
	return func(t *tool) string {
		var values []any
		for _, key := range keys {
			values = append(values, t.opts.text(key))
		}
		return fmt.Sprintf(format, values...)
	}
}

// given restricts a loss to command lines with an option.
func given(key string, loss func(*tool) string) func(*tool) string {
	return func(t *tool) string {
		if !t.opts.has(key) {
			return ""
		}
		return loss(t)
	}
}

// storedMessages returns the number of a topic's messages as text.
func (t *tool) storedMessages(topic string) string {
	spans, err := t.client.Spans(t.ctx, topic, 0, adminclient.Latest)
	if err != nil && adminclient.Code(err) != code.TopicNotExist {
		return "an unknown number of"
	}
	t.terms.Count(adminclient.CountMessages(spans))
	return fmt.Sprint(adminclient.CountMessages(spans))
}

func deleteTopicLoss(t *tool) string {
	topic := t.opts.text("t")
	return fmt.Sprintf("The topic %s has %s messages. Those in the cluster %s are deleted with its settings.",
		topic, t.storedMessages(topic), t.opts.text("c")) + restoreHint("topic")
}

func emptyTopicLoss(t *tool) string {
	topic := t.opts.text("t")
	return fmt.Sprintf("The topic %s has %s messages. No consumer can read those in the cluster %s any more.",
		topic, t.storedMessages(topic), t.opts.text("c")) + restoreHint("topic")
}

// updateTopicLoss warns of fewer read queues.
func updateTopicLoss(t *tool) string {
	topic := t.opts.text("t")
	queues := t.opts.int32("r", 0)
	var lines []string
	_ = t.forEachMaster(func(b adminclient.Broker) error { // The command reports its own errors.
		old, err := t.client.TopicMapping(t.ctx, b.Addr, topic)
		if err == nil && old.MappingDetail == nil && old.ReadQueueNums > queues {
			lines = append(lines, fmt.Sprintf("The topic %s has %d read queues on %s. With %d, consumers no longer "+
				"read the messages in the others.", topic, old.ReadQueueNums, b.Addr, queues))
		}
		return nil
	})
	t.terms.State(lines)
	return strings.Join(lines, "\n")
}

func deleteSubGroupLoss(t *tool) string {
	group := t.opts.text("g")
	text := "The consumer group " + group + " loses its settings"
	if t.opts.bool("r", false) {
		text += " and its offsets"
	}
	if t.opts.has("b") && t.opts.bool("r", false) {
		return text + " on " + t.opts.text("b") + ". Its retries there are deleted."
	} else if t.opts.has("b") {
		return text + " on " + t.opts.text("b") + "."
	}
	return fmt.Sprintf("%s. Its retries and %s dead letters are deleted.",
		text, t.storedMessages(message.DLQPrefix+group)) + restoreHint("consumer")
}

// restoreHint names the command that undoes a deletion. The brokers may be Apache's, which keep nothing.
func restoreHint(noun string) string {
	return " On Castor, castor " + noun + " restore undoes this until the messages expire."
}

func resetLoss(t *tool) string {
	reset := adminclient.Reset{Group: t.opts.text("g"), Topic: t.opts.text("t"), Timestamp: adminclient.Latest}
	text := fmt.Sprintf("The consumer group %s loses its offsets in %s", reset.Group, reset.Topic)
	if t.opts.has("q") {
		return text + ", in queue " + t.opts.text("q") + "."
	}
	brokers, err := t.topicBrokers()
	reset.Force = true
	reset.Within = t.terms.Bounds
	if err == nil && t.opts.has("s") {
		reset.Force = t.opts.bool("f", true)
		reset.Timestamp, err = t.timeOption("s")
	}
	if err == nil && adminext.SkipsRetries(reset.Timestamp, t.client.Clock.NowMs()) {
		text += ", and any waiting retries of POP or gRPC consumers"
	}
	t.agreedReset = nil
	if err == nil {
		t.agreedReset, err = t.client.PreviewReset(t.ctx, brokers, reset)
	}
	if err != nil {
		return fmt.Sprintf("%s. The effect is unknown: %v.", text, err)
	}
	t.terms.StateReset(t.agreedReset)
	skipped, replayed := adminclient.SumMoves(t.agreedReset.Moves)
	return fmt.Sprintf("%s. It skips %d messages and receives up to %d again.", text, skipped, replayed)
}

func cleanBrokerMetadataLoss(t *tool) string {
	if t.opts.has("b") {
		return loses("The controllers forget the replicas %s of %s, and no longer elect them.", "b", "bn")(t)
	}
	return loses("The controllers forget the whole broker group %s: all its replicas, and which of them are in sync.",
		"bn")(t)
}

func updateOrderConfLoss(t *tool) string {
	if t.opts.text("m") != "delete" {
		return ""
	}
	return loses("The topic %s loses its fixed queue list, so its keys can move to other queues.", "t")(t)
}

func deleteACLLoss(t *tool) string {
	if t.opts.has("r") {
		return loses("%s loses its ACLs for %s.", "s", "r")(t)
	}
	return loses("%s loses its ACLs for all resources.", "s")(t)
}

func dismissLoss(t *tool) string {
	count := "An unknown number of"
	if spans, err := t.deadLetterSpans(true); err == nil {
		count = fmt.Sprint(adminclient.CountMessages(spans))
	}
	return fmt.Sprintf("%s dead letters of %s no longer count as open, and --open leaves them out.",
		count, t.opts.text("g"))
}
