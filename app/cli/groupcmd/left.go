package groupcmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// remains lists the topics and messages that would be lost if a broker group were switched off.
type remains struct {
	Topics []string `json:"writableTopics"`
	// TakesRetries is set while consumers may give it retries and dead letters, also of other groups' topics.
	TakesRetries bool            `json:"takesRetries"`
	Messages     []adminext.Debt `json:"messages"`
	Exact        bool            `json:"exact"` // See adminext.RetirementReport.
	Notes        []string        `json:"notes"`
	Cleanup      []string        `json:"cleanup"` // The commands that delete the records of its moves.
	// Rewind is the command that is still due for consumer groups which only this broker group knows.
	Rewind string `json:"rewind,omitempty"`
}

func defineLeft(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	var excused adminext.Retirement
	listFlag(flags, &excused.IgnoredGroups, "ignore", "give up the messages of these consumer `groups`")
	listFlag(flags, &excused.AbandonedTopics, "abandon", "give up the messages of these `topics`")
	return func(ctx context.Context, t *tool) error {
		name := t.operands[0]
		left, err := t.readRemains(ctx, name, excused)
		if err != nil {
			return fmt.Errorf("what is left on %s is unknown: %w", name, err)
		}
		if *asJSON {
			return cmp.Or(cli.PrintJSON(t.stdout, left), left.check(name))
		}
		var messages []string
		for _, d := range left.Messages {
			messages = append(messages, describe(d))
		}
		t.section("Topics that send to "+name, left.Topics)
		t.section("Messages", messages)
		t.section("Notes", left.Notes)
		if err := left.check(name); err != nil {
			return err
		}
		t.printf("Nothing is left on %s.\n", name)
		t.section("These commands delete the records of its moves", left.Cleanup)
		return nil
	}
}

func (r *remains) check(name string) error {
	switch {
	case len(r.Topics) > 0:
		return fmt.Errorf("%s still takes sends; move its topics with castor topic move", name)
	case r.TakesRetries:
		return fmt.Errorf("%s still takes retries and dead letters; set its brokerPermission to 4", name)
	case r.Rewind != "":
		return fmt.Errorf("consumer groups of %s may have skipped messages; first run %s", name, r.Rewind)
	case len(r.Messages) > 0:
		return fmt.Errorf("%s still has messages; -ignore and -abandon give some up", name)
	case !r.Exact:
		return fmt.Errorf("the log of %s has grown during the count; repeat the command", name)
	}
	return nil
}

func (t *tool) readRemains(ctx context.Context, name string, excused adminext.Retirement) (*remains, error) {
	masters, err := t.mastersAround(ctx, name)
	i := adminclient.IndexOf(masters, name)
	if i < 0 {
		return nil, err
	}
	report, err := t.client.Retirement(ctx, masters[i].Addr)
	if adminclient.Code(err) == code.RequestCodeNotSupported {
		return nil, errors.New("only Castor's brokers count that; see castor topic show")
	} else if err != nil {
		return nil, err
	}
	state, err := t.client.ReadBroker(ctx, masters[i].Addr)
	g := t.client.ReadDefinitions(ctx, masters[i:i+1])[0]
	if err = cmp.Or(err, g.Unread[adminclient.KindTopic]); err != nil {
		return nil, err
	}
	left := &remains{
		Exact: report.Exact, Notes: report.Left,
		TakesRetries: handover.IsWritable(int32(state.Config.Int("brokerPermission").V)),
	}
	t.recountBroadcasts(ctx, masters[i], report.Debts)
	for _, d := range report.Debts {
		if excused.Excuses(d) {
			left.Notes = append(left.Notes, "given up: "+describe(d))
		} else if d.Count > 0 {
			left.Messages = append(left.Messages, d)
		}
	}
	moves, err := t.client.Moves(ctx)
	for _, key := range adminclient.SortedKeys(g.Values) {
		config, _ := g.Values[key].(body.TopicConfig)
		if handover.TakesSends(config) {
			left.Topics = append(left.Topics, key.Name)
		}
	}
	clean := func(namespace, key string) {
		left.Cleanup = append(left.Cleanup, cmdline.Build("mqadmin deleteKvConfig -n %s -s %s -k %s",
			strings.Join(t.client.NameServers, ";"), namespace, key).String())
	}
	for _, topic := range slices.Sorted(maps.Keys(moves)) {
		m := moves[topic]
		for _, gap := range m.Gaps {
			if slices.Contains(gap.Sources, name) {
				left.Rewind = adminclient.MoveCommand([]string{topic}, m.To)
			}
		}
		if slices.Contains(slices.Concat(m.From, m.Back, m.To, m.Opened), name) {
			clean(adminclient.MoveNamespace, topic)
		}
	}
	notes, unread := t.client.KVTable(ctx, closing.Namespace)
	for _, n := range closing.Parse(notes) {
		if n.Group == name || slices.Equal(n.To, []string{name}) {
			clean(closing.Namespace, n.Key())
		}
	}
	return left, cmp.Or(err, unread)
}

// recountBroadcasts replaces the lag of each broadcasting consumer group by that of its members, if they tell it.
func (t *tool) recountBroadcasts(ctx context.Context, master adminclient.Broker, debts []adminext.Debt) {
	run := t.runner()
	cluster.Parallel(debts, func(i int, d adminext.Debt) {
		if d.Kind != adminext.DebtLag {
			return
		}
		sub := adminclient.Subscription{Group: d.Group, Topic: d.Topic}
		if lag, known := run.BroadcastLag(ctx, master, sub); known {
			debts[i].Count = lag
		}
	})
}
