package mqadmin

import (
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

func missedCommands() []command {
	topic := opt("t", "topic", kindName, "only this topic")
	return []command{{
		name: "missedMessages", brief: "Lists the messages that consumer groups have passed without receiving them.",
		example: "-g billing",
		run:     missedMessages, json: true,
		options: []option{opt("g", "group", kindName, "consumer group (default all)"), topic},
	}, {
		name: "dismissMissedMessages", brief: "Ends the report of missed messages.",
		example: "-g billing -t Orders",
		loss:    dismissMissedLoss,
		run:     dismissMissedMessages, json: true,
		options: []option{
			opt("g", "group", kindName, "consumer group"), topic,
			addedFlag("all", "instead of -g: all consumer groups, and the damaged or lost records that belong to none"),
		},
	}}
}

func missedMessages(t *tool) error {
	list, err := t.askMisses(t.client.Missed)
	if len(list) > 0 || err == nil { // An empty table would say that nothing was missed.
		t.printMisses(list, func() {
			if err == nil {
				t.printf("\nMissed messages: %d\n", adminclient.CountMissed(list))
			}
		})
	}
	return err
}

func dismissMissedMessages(t *tool) error {
	if err := t.checkDismissal(); err != nil {
		return err
	}
	list, err := t.askMisses(t.client.DismissMissed)
	if len(list) > 0 || err == nil {
		t.printMisses(list, func() { t.printf("\nDismissed %d missed messages.\n", adminclient.CountMissed(list)) })
	}
	return err
}

func (t *tool) checkDismissal() error {
	if t.opts.has("all") == (t.opts.text("g") != "") {
		return errors.New("give either -g or --all")
	}
	return t.opts.requires("t", "g")
}

func dismissMissedLoss(t *tool) string {
	if t.checkDismissal() != nil {
		return ""
	}
	count := "An unknown number of"
	whose := t.opts.text("g")
	if list, err := t.askMisses(t.client.Missed); err == nil {
		count = fmt.Sprint(adminclient.CountMissed(list))
		t.terms.Count(adminclient.CountMissed(list))
	}
	if t.opts.has("all") {
		whose = "all consumer groups"
	} else if t.opts.has("t") {
		whose += " in " + t.opts.text("t")
	}
	return fmt.Sprintf("%s missed messages of %s are no longer listed, and raise no alert.", count, whose)
}

// askMisses sends the query of -g and -t to every broker group. It returns what it has got, also with an error.
func (t *tool) askMisses(ask adminclient.MissRequest) ([]adminclient.BrokerMiss, error) {
	roster, err := t.client.Roster(t.ctx)
	if err != nil {
		return nil, err
	}
	brokers := roster.Groups()
	if len(brokers) == 0 {
		return nil, errors.New("no broker is running")
	}
	q := adminext.MissQuery{Group: t.opts.text("g"), Topic: t.opts.text("t")}
	list, err := adminclient.AskMisses(t.ctx, brokers, q, ask)
	if err == nil && len(list) == 0 {
		err = t.checkMissQuery(q)
	}
	return list, err
}

// checkMissQuery fails for a name that is known not to exist, for which brokers report no misses.
func (t *tool) checkMissQuery(q adminext.MissQuery) error {
	if q.Group != "" && q.Group != adminext.EveryGroup {
		if groups, err := t.client.GroupNames(t.ctx); err == nil && !slices.Contains(groups, q.Group) {
			return fmt.Errorf("the consumer group %s does not exist", q.Group)
		}
	}
	if q.Topic != "" {
		if _, err := t.client.Route(t.ctx, q.Topic); adminclient.Code(err) == code.TopicNotExist {
			return fmt.Errorf("the topic %s does not exist", q.Topic)
		}
	}
	return nil
}

func (t *tool) printMisses(list []adminclient.BrokerMiss, footer func()) {
	tb := t.table("%-20v  %-24v  %-24v  %-6v  %-12v  %-12v  %-10v  %-13v  %v",
		"#Broker", "#Group", "#Topic", "#Queue", "#First Offset", "#Last Offset", "#Count", "#Reason", "#Time")
	for _, m := range list {
		var count any = m.CountText()
		if t.wantsJSON() {
			count = m.Count
		}
		tb.add(m.Broker, m.Group, m.Topic, m.QueueID, m.Begin, m.End-1, count, string(m.Reason),
			t.formatTime(m.TimeMs, layoutSeconds, "N/A"))
	}
	tb.end(footer)
}

// warnOfSkips says after a reset how many messages of the topic count as missed because of resets, and
// how to undo it. Standard output stays as Java prints it.
func (t *tool) warnOfSkips(brokers []adminclient.Broker, r adminclient.Reset) {
	var skipped int64
	for _, b := range brokers {
		list, err := t.client.Missed(t.ctx, b.Addr, adminext.MissQuery{Group: r.Group, Topic: r.Topic})
		if err != nil && adminclient.Code(err) != code.RequestCodeNotSupported {
			t.warnf("skipped messages count as missed, and their number on %s is unknown: %v", b.Addr, err)
		}
		for _, m := range list {
			if m.Reason == adminext.Reset {
				skipped += m.Count
			}
		}
	}
	if skipped > 0 {
		t.warnf("resets have skipped %d messages, which count as missed until you run %v",
			skipped, cmdline.Build("mqadmin dismissMissedMessages -g %s -t %s", r.Group, r.Topic))
	}
	if hint := t.undoHint(brokers, r); hint != "" {
		t.warnf("%s", hint)
	}
}
