package mqadmin

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

func historyCommands() []command {
	return []command{{
		name: "history", brief: "Lists who has changed what, and from which value.",
		example: "-s Topic:Orders -b -2h",
		run:     history, json: true,
		options: []option{
			opt("s", "subject", kindName, "only this name, which may follow Topic:, Group:, User: or Broker:"),
			opt("u", "user", kindName, "only changes by this user"),
			opt("b", "since", kindTime, "only changes from this time on: "+timeSyntax),
			opt("e", "until", kindTime, "only changes before this time"),
			opt("c", "count", kindInt32, "the number of changes, of which the newest are shown (default 100)"),
		},
	}, {
		name: "undoResetOffset", brief: "Moves a consumer group's offsets back to where its last reset has found them.",
		example: "-g billing -t Orders",
		loss:    undoLoss,
		run:     undoResetOffset, json: true,
		options: []option{
			required("g", "group", kindName, "consumer group"), topicOption, routeOption,
			addedFlag("allowExpired", "if old offsets have expired, go to the oldest messages that are left"),
		},
	}}
}

func history(t *tool) (err error) {
	q := adminext.HistoryQuery{
		Subject: t.opts.text("s"), User: t.opts.text("u"),
		Limit: int(t.opts.int32("c", adminclient.DefaultHistoryEvents)),
	}
	q.SinceMs, q.UntilMs, err = t.timeRange("b", "e")
	if err != nil {
		return err
	}
	h, err := t.client.History(t.ctx, q)
	if err != nil {
		return err
	}
	if t.wantsJSON() {
		text, _ := json.MarshalIndent(h, "", "  ") // It holds only texts and numbers.
		t.write(string(text) + "\n")
	} else {
		t.printText(h.Text(t.zone))
	}
	return h.Incomplete()
}

func (t *tool) planUndo() (u adminext.Undo, _ []adminclient.BrokerReset, _ error) {
	u = adminext.Undo{Group: t.opts.text("g"), Topic: t.opts.text("t"), AllowExpired: t.opts.has("allowExpired")}
	brokers, err := t.topicBrokers()
	if adminclient.Code(err) == code.TopicNotExist && rocketmq.IsLMQ(u.Topic) { // It has no route of its own.
		return u, nil, errors.New(adminext.NoUndoRemark)
	} else if err != nil {
		return u, nil, err
	}
	parts, err := t.client.PlanUndo(t.ctx, brokers, u)
	if errors.Is(err, adminclient.ErrOffsetsExpired) {
		err = fmt.Errorf("%w; --allowExpired moves the consumer group to the oldest messages that are left", err)
	}
	return u, parts, err
}

func undoLoss(t *tool) string {
	u, parts, err := t.planUndo()
	if err != nil { // The command reports it.
		return ""
	}
	ahead, back := adminclient.SumMoves(adminclient.UndoMoves(parts, u.Topic))
	return fmt.Sprintf("The consumer group %s returns to its offsets in %s of %s. It moves back by %d messages, "+
		"and forward by %d.", u.Group, u.Topic, t.formatTime(parts[0].TimeMs, layoutSeconds, "N/A"), back, ahead)
}

func undoResetOffset(t *tool) error {
	// A missing group may have had a later reset than the others.
	t.change.judged = true
	if err := t.change.RequireAll(adminclient.PerGroup); err != nil {
		return err
	}
	u, parts, err := t.planUndo()
	if err != nil {
		return err
	}
	done, err := t.client.UndoReset(t.ctx, parts, u)
	tb := t.table("%-32v  %-8v  %-20v  %v", "#brokerName", "#queueId", "#previousOffset", "#offset")
	for _, p := range done {
		for _, q := range p.Queues {
			tb.add(p.Broker.Name, q.QueueID, q.Current, max(q.Old, q.Min))
		}
	}
	tb.end(nil)
	return err
}

// undoHint returns the command that undoes a reset which has just moved an offset, or "".
func (t *tool) undoHint(brokers []adminclient.Broker, r adminclient.Reset) string {
	moved := func(q adminext.QueueReset) bool { return q.Old != q.New }
	for _, b := range brokers {
		last, err := t.client.LastReset(t.ctx, b.Addr, r.Group, r.Topic)
		if err == nil && !last.Undone && slices.ContainsFunc(last.Queues, moved) {
			return fmt.Sprintf("to undo the reset, run %v",
				cmdline.Build("mqadmin undoResetOffset -g %s -t %s", r.Group, r.Topic))
		}
	}
	return ""
}
