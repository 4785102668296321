package mqadmin

import (
	"bufio"
	"cmp"
	"fmt"
	"os"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/message"
)

// progressStep is the number of messages between two progress lines.
const progressStep = 1000

func recoveryCommands() []command {
	group := required("g", "group", kindName, "consumer group")
	begin := opt("b", "beginTimestamp", kindTime, "only those stored from this time on: "+timeSyntax)
	end := opt("e", "endTimestamp", kindTime, "only those stored before this time")
	open := addedFlag("open", "only those that were neither resent nor dismissed")
	return []command{{
		name: "previewResetOffset", brief: "Shows how many messages resetOffsetByTime would skip or replay.",
		example: "-g billing -t Orders -s -2h",
		run:     previewResetOffset, json: true,
		options: []option{
			group, topicOption, required("s", "timestamp", kindTime, timeSyntax+"; -1 is the end"),
			opt("f", "force", kindBool, "also move offsets forward (default true)"),
		},
	}, {
		name: "exportDeadLetters", brief: "Writes a consumer group's dead letters as JSON Lines.",
		example: "-g billing -b -1d -f dead.jsonl",
		run:     exportDeadLetters,
		options: []option{group, begin, end, open, opt("f", "file", kindText, "a new file (default: standard output)")},
	}, {
		name: "resendDeadLetters", brief: "Delivers a consumer group's dead letters again.", run: resendDeadLetters,
		example: "-g billing --open",
		options: []option{
			group, begin, end, open,
			opt("o", "originalTopic", kindBool, "send to the original topics, for all their groups"),
		},
	}, {
		name: "dismissDeadLetters", brief: "Marks a consumer group's open dead letters as needing no more work.",
		example: "-g billing -e -7d",
		loss:    dismissLoss,
		run:     dismissDeadLetters, options: []option{group, begin, end},
	}}
}

func previewResetOffset(t *tool) (err error) {
	reset := adminclient.Reset{Group: t.opts.text("g"), Topic: t.opts.text("t"), Force: t.opts.bool("f", true)}
	reset.Timestamp, err = t.timeOption("s")
	if err != nil {
		return err
	}
	brokers, err := t.client.TopicBrokers(t.ctx, reset.Topic)
	if err != nil {
		return err
	}
	plan, err := t.client.PreviewReset(t.ctx, brokers, reset)
	if err != nil {
		return err
	}
	tb := t.table("%-32v  %-8v  %-14v  %-14v  %-14v  %v",
		"#brokerName", "#queueId", "#offset", "#newOffset", "#skipped", "#replayed")
	for _, m := range plan.Moves {
		tb.add(m.Queue.BrokerName, m.Queue.QueueID, m.From, m.To, m.Skipped(), m.Replayed())
	}
	tb.end(nil)
	return nil
}

// deadLetterSpans locates the dead letters of -g between -b and -e.
func (t *tool) deadLetterSpans(onlyOpen bool) (_ []adminclient.Span, err error) {
	begin := int64(0)
	end := int64(adminclient.Latest)
	if t.opts.has("b") {
		begin, err = t.timeOption("b")
	}
	if err == nil && t.opts.has("e") {
		end, err = t.timeOption("e")
	}
	if err != nil {
		return nil, err
	}
	spans, err := t.client.Spans(t.ctx, message.DLQPrefix+t.opts.text("g"), begin, end)
	if err != nil || !onlyOpen {
		return spans, err
	}
	return t.client.OpenDeadLetters(t.ctx, t.opts.text("g"), spans)
}

// withProgress runs a bulk operation and prints its progress, also if it fails.
func (t *tool) withProgress(verb string, spans []adminclient.Span, run func(progress func()) error) error {
	done := 0
	report := func() {
		t.printf("%s %d of %d dead letters.\n", verb, done, adminclient.CountMessages(spans))
		_ = t.out.Flush() // Main reports the error.
	}
	err := run(func() {
		done++
		if done%progressStep == 0 {
			report()
		}
	})
	if done == 0 || done%progressStep != 0 {
		report()
	}
	t.printJSON(cli.Object{"done": done, "total": adminclient.CountMessages(spans)})
	return err
}

func exportDeadLetters(t *tool) error {
	spans, err := t.deadLetterSpans(t.opts.has("open"))
	if err != nil {
		return err
	}
	if !t.opts.has("f") {
		return t.client.ExportDeadLetters(t.ctx, spans, printable.Writer{W: t.out}, func() {})
	}
	f, err := os.OpenFile(t.opts.text("f"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return t.withProgress("Exported", spans, func(progress func()) error {
		w := bufio.NewWriter(f)
		if err := cmp.Or(t.client.ExportDeadLetters(t.ctx, spans, w, progress), w.Flush(), f.Close()); err != nil {
			return fmt.Errorf("the export to %s is incomplete: %w", f.Name(), err)
		}
		return nil
	})
}

func resendDeadLetters(t *tool) error {
	spans, err := t.deadLetterSpans(t.opts.has("open"))
	if err != nil {
		return err
	}
	// A broker that keeps no marks fails here, and its letters are resent without a remark.
	if open, err := t.client.OpenDeadLetters(t.ctx, t.opts.text("g"), spans); err == nil {
		if n := adminclient.CountMessages(spans) - adminclient.CountMessages(open); n > 0 {
			t.warnf("%d of these dead letters were resent or dismissed before; --open leaves them out", n)
		}
	}
	resend := adminclient.Resend{Group: t.opts.text("g"), Spans: spans, ToTopic: t.opts.bool("o", false)}
	if resend.ToTopic {
		resend.Announce = func(topic string) { t.warnf("resending to the topic %s", topic) }
	}
	return t.withProgress("Resent", spans, func(progress func()) error {
		return t.client.ResendDeadLetters(t.ctx, resend, progress)
	})
}

func dismissDeadLetters(t *tool) error {
	spans, err := t.deadLetterSpans(true)
	if err != nil {
		return err
	}
	err = t.client.DismissDeadLetters(t.ctx, t.opts.text("g"), spans)
	return t.confirm(err, "Dismissed %d dead letters.\n", adminclient.CountMessages(spans))
}
