package clustercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// missedPart is what a consumer group has missed in one topic on one broker group. Brokers dismiss
// such a part only as a whole.
type missedPart struct {
	master adminclient.Broker
	topic  string
	misses []adminext.Miss
	wanted []adminclient.Span // What is still stored and passes the filter.
	gone   int64
	// leftOut counts what -tags excludes. The members may still want it.
	leftOut int64
}

// splitMisses takes a list that is sorted by broker group and topic.
func splitMisses(list []adminclient.BrokerMiss, masters []adminclient.Broker) (parts []*missedPart) {
	for i, m := range list {
		if i == 0 || list[i-1].Broker != m.Broker || list[i-1].Topic != m.Topic {
			parts = append(parts, &missedPart{master: masters[adminclient.IndexOf(masters, m.Broker)], topic: m.Topic})
		}
		last := parts[len(parts)-1]
		last.misses = append(last.misses, m.Miss)
	}
	return parts
}

func defineMissedResend(flags *flag.FlagSet) func(context.Context, *tool) error {
	topic := missedTopicFlag(flags)
	tags := flags.String("tags", "", "a `filter` such as 'Paid || Sent' or '*', in place of that of the members")
	action := newActionFlags(flags)
	return func(ctx context.Context, t *tool) error {
		if _, err := cli.ParseTags(*tags); err != nil {
			return fmt.Errorf("-tags: %w", err)
		}
		r, list, err := t.readMisses(ctx, *topic)
		if err != nil {
			return err
		}
		parts := splitMisses(list, r.Masters())
		var total, gone, leftOut int64
		for _, p := range parts {
			if err := t.locateMissed(ctx, p, *tags); err != nil {
				return err
			}
			total += adminclient.CountMessages(p.wanted)
			gone += p.gone
			leftOut += p.leftOut
		}
		if leftOut > 0 {
			t.Remarkf("warning: -tags leaves out %s, which will stay listed", counted(leftOut, "missed message"))
		}
		if gone > 0 {
			t.Remarkf("warning: %s cannot be read any more; only the producer can send those again",
				counted(gone, "missed message"))
		}
		if total == 0 && !*action.dryRun {
			return t.nothingToDo("no missed message is still stored and passes the filter")
		}
		return t.act(ctx, action, bulkAction{
			verb: "resend", past: "Resent", noun: "missed message", rest: " to " + plain(t.operand) + ".", total: total,
			run: func(progress func(int64)) error {
				for _, p := range parts {
					if err := t.resendMissed(ctx, p, func() { progress(1) }); err != nil {
						return err
					}
				}
				return nil
			},
		})
	}
}

// locateMissed sets wanted, gone and leftOut.
func (t *tool) locateMissed(ctx context.Context, p *missedPart, tags string) (err error) {
	p.wanted, p.gone, err = t.client.StoredMisses(ctx, p.master, p.misses)
	if err != nil || len(p.wanted) == 0 {
		return err
	}
	if slices.ContainsFunc(p.misses, func(m adminext.Miss) bool { return m.MayBeStored() && m.Count < m.End-m.Begin }) {
		t.Remarkf("warning: %s knows only the ranges in %s, so consumed messages in them come again",
			p.master.Name, p.topic)
	}
	subscription := body.SubscriptionData{SubString: tags}
	if tags == "" && !message.IsRetryTopic(p.topic) { // A retry has passed the filter before.
		if subscription, err = t.membersFilter(ctx, p.master, p.topic); err != nil {
			return err
		}
	}
	keep, err := adminclient.Selector(subscription)
	if err == nil {
		p.wanted, err = t.client.FilterSpans(ctx, p.wanted, func(m *adminclient.Message) bool {
			isKept := keep(m.Record.Properties())
			if !isKept && tags != "" {
				p.leftOut++
			}
			return isKept
		})
	}
	return err
}

// membersFilter returns the one subscription that the members of the command line's consumer group have.
func (t *tool) membersFilter(
	ctx context.Context, b adminclient.Broker, topic string,
) (s body.SubscriptionData, _ error) {
	backlogs, err := t.client.Backlogs(ctx, b.Addr, adminext.BacklogQuery{Groups: []string{t.operand}})
	if err != nil {
		return s, err
	}
	if len(backlogs) > 0 && backlogs[0].Disagree {
		return s, errors.New("the members have different filters; give them one, or select with -tags")
	}
	members, err := t.client.Consumers(ctx, []adminclient.Broker{b}, t.operand)
	if err != nil && adminclient.Code(err) != code.ConsumerNotOnline {
		return s, err
	}
	if err != nil || members.SubscriptionTable[topic].Topic == "" {
		return s, fmt.Errorf("no member reads %q now, so its filter is unknown; start one, or give -tags '*'", topic)
	}
	return members.SubscriptionTable[topic], nil
}

// resendMissed sends a part, and dismisses it unless that would hide a loss.
func (t *tool) resendMissed(ctx context.Context, p *missedPart, progress func()) error {
	left := adminclient.CountMessages(p.wanted)
	err := t.client.ResendSpans(ctx, t.operand, p.wanted, func() {
		left--
		progress()
	})
	if err != nil {
		return fmt.Errorf("%w; castor consumer reset can replay the messages too", err)
	}
	q := adminext.MissQuery{Group: t.operand, Topic: p.topic}
	now, err := t.client.Missed(ctx, p.master.Addr, q)
	if err == nil && p.gone+p.leftOut+left == 0 && slices.Equal(now, p.misses) {
		if _, err = t.client.DismissMissed(ctx, p.master.Addr, q); err == nil {
			return nil
		}
	}
	if len(p.wanted) > 0 {
		t.Remarkf("warning: the resent messages of %s stay listed until you run %v",
			p.master.Name, cmdline.Build("castor missed dismiss %s -topic %s", t.operand, p.topic))
	}
	return err
}
