package clustercmd

import (
	"cmp"
	"context"
	"flag"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// memberTimeout bounds the wait for the consumers' own reports.
const memberTimeout = 3 * time.Second

func consumerCommand(env cli.Env) cli.Command {
	const brief = "list, show, create, update, delete and restore consumer groups; replay, skip or resend messages"
	const details = "The exit code is 3 if a broker group has not answered."
	return cli.Command{Name: "consumer", Brief: brief, Sub: []cli.Command{
		subcommand(env, defineConsumerList, cli.Command{
			Name: "consumer list", Brief: "list the consumer groups with their members and lags", Details: details,
			Example: "castor consumer list\ncastor consumer list -json",
		}),
		subcommand(env, defineConsumerShow, cli.Command{
			Name: "consumer show", Operands: "GROUP", Details: details, Example: "castor consumer show billing",
			Brief: "show a consumer group's lag and its causes, its rate, settings, members and queues",
		}),
		subcommand(env, defineConsumerCreate, cli.Command{
			Name: "consumer create", Operands: "NAME", Brief: "create a consumer group",
			Example: "castor consumer create billing\ncastor consumer create ledger -ordered -retries 5",
		}),
		subcommand(env, defineConsumerUpdate, cli.Command{
			Name: "consumer update", Operands: "GROUP",
			Brief:   "change the settings of a consumer group that the flags name",
			Example: "castor consumer update billing -retries 5\ncastor consumer update billing -enabled=false",
		}),
		resetCommand(env),
		subcommand(env, defineUnsubscribe, cli.Command{
			Name: "consumer unsubscribe", Operands: "GROUP", Example: "castor consumer unsubscribe shop -topic Orders",
			Brief: "give up the messages of a topic that a consumer group no longer reads",
		}),
		subcommand(env, defineConsumerDelete, cli.Command{
			Name: "consumer delete", Operands: "GROUP", Example: "castor consumer delete billing",
			Brief: "delete a consumer group with its offsets, retries and dead letters",
		}),
		restoreConsumerCommand(env),
		redeliverCommand(env),
	}}
}

func groupKey(name string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindGroup, Name: name}
}

// groupInfo describes a consumer group. What is unknown is nil.
type groupInfo struct {
	Name        string   `json:"name"`
	State       string   `json:"state"`
	Findings    []string `json:"findings"`
	Topics      []string `json:"topics"`
	Members     *int     `json:"members"`
	Lag         *int64   `json:"lag"`
	OldestMs    *int64   `json:"oldestMessageAgeMs"`
	Retries     *int64   `json:"retries"`
	DeadLetters *int64   `json:"deadLetters"`
	Missed      *int64   `json:"missedMessages"`
	PerSecond   *float64 `json:"messagesPerSecond"` // Those that it has completed.

	// Only show has the rest.
	Settings *groupSettings `json:"settings,omitzero"`
	Clients  []groupMember  `json:"clients,omitzero"`
	Queues   []groupQueue   `json:"queues,omitzero"`
	Notes    notes          `json:"notes,omitempty"`
}

type groupSettings struct {
	Enabled    bool              `json:"enabled"`
	Ordered    bool              `json:"ordered"`
	MaxRetries int32             `json:"maxRetries"`
	Attributes map[string]string `json:"attributes"`
}

type groupMember struct {
	ID            string  `json:"id"`
	Addr          string  `json:"addr"`
	Language      string  `json:"language"`
	Subscriptions *string `json:"subscriptions"`
}

type groupQueue struct {
	Topic  string   `json:"topic"`
	Broker string   `json:"brokerGroup"`
	ID     int32    `json:"id"`
	Offset int64    `json:"offset"`
	Lag    int64    `json:"lag"`
	Owners []string `json:"owners,omitempty"`
}

// membersOf returns the number of consumers that are online, or nil if it is unknown.
func membersOf(g *lag.Group) *int {
	mayHaveOthers := g.Clients == 0 && len(g.Silent) > 0
	if g.Denied || g.Clients == lag.Unknown || mayHaveOthers {
		return nil
	}
	return &g.Clients
}

func describeGroup(g *lag.Group) groupInfo {
	findings := g.Diagnose()
	info := groupInfo{Name: g.Group, State: findings[0].State, Findings: []string{}, Members: membersOf(g)}
	for _, f := range findings {
		if f.Format != "" {
			info.Findings = append(info.Findings, f.String())
		}
	}
	if !g.Denied {
		info.Topics = append([]string{}, g.Topics...)
	}
	if g.LagKnown() {
		info.Lag = &g.Lag
		info.Retries = &g.Retries
	}
	if g.LagKnown() && g.AgeMs != adminext.UnknownAge {
		info.OldestMs = &g.AgeMs
	}
	if g.DeadLetters != lag.Unknown {
		info.DeadLetters = &g.DeadLetters
	}
	if !g.MoreMisses && !g.Denied {
		info.Missed = new(adminclient.CountMissed(g.Misses))
	}
	if g.Rates != nil {
		info.PerSecond = &g.Rates.Completed
	}
	return info
}

func (info *groupInfo) topicsText() string {
	if info.Topics == nil {
		return unknownCell
	}
	return strings.Join(info.Topics, ",")
}

func asAge(ms int64) string { return lag.Duration(time.Duration(ms) * time.Millisecond).String() }

func defineConsumerList(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		r, err := orReplicas(t.routeRoster(ctx, ""))
		if err != nil {
			return err
		}
		groups, err := status.ReadConsumers(ctx, t.client, r.Groups(), adminext.BacklogQuery{})
		if err != nil && len(groups) == 0 {
			return err
		}
		t.noteGap(err)
		if slices.ContainsFunc(r.Brokers, t.client.IsNeighbor) {
			t.Remarkf("warning: the list covers only the cluster %s, but each group's figures cover all", t.cluster)
		}
		if slices.ContainsFunc(groups, func(g *lag.Group) bool { return g.AlertsWithheld }) {
			t.Remarkf("warning: the states leave out the alerts, which this user may not read")
		}
		lag.SortWorstFirst(groups)
		lag.AskLate(ctx, t.client, groups)
		list := []groupInfo{}
		for _, g := range groups {
			if len(g.Beside) > 0 {
				t.noteUnknown("the age of the lag", g.Refine(ctx, t.client))
			}
			list = append(list, describeGroup(g))
		}
		slices.SortFunc(list, func(a, b groupInfo) int { return cmp.Compare(a.Name, b.Name) })
		return t.printResult(*asJSON, list, func() string {
			rows := table{{"NAME", "STATE", "MEMBERS", "LAG", "OUT/S", "DEAD LETTERS", "TOPICS"}}
			for _, i := range list {
				rows.add(i.Name, i.State, known(i.Members, asText), known(i.Lag, asText), known(i.PerSecond, asRate),
					known(i.DeadLetters, asText), i.topicsText())
			}
			return rows.String()
		})
	}
}

// groupTables has the result of Client.OneGroup for the command line's consumer group, by the name
// of each broker group.
type groupTables map[string]map[string]body.SubscriptionGroupConfig

func (all groupTables) read(ctx context.Context, t *tool, b adminclient.Broker) error {
	table, err := t.client.OneGroup(ctx, b.Addr, t.operand)
	if err == nil {
		all[b.Name] = table
	}
	return err
}

// first returns a consumer group as the first broker group has it that has it.
func (all groupTables) first(name string) (_ body.SubscriptionGroupConfig, found bool) {
	for _, broker := range sortedKeys(all) {
		if config, ok := all[broker][name]; ok {
			return config, true
		}
	}
	return body.SubscriptionGroupConfig{}, false
}

// groupNotFound suggests a consumer group of those broker groups of a roster that have told their tables.
func (t *tool) groupNotFound(ctx context.Context, r *adminclient.Roster, tables groupTables) error {
	var names []string
	for _, b := range r.Groups() {
		if _, hasAnswered := tables[b.Name]; !hasAnswered {
			continue
		}
		if all, err := t.client.Groups(ctx, b.Addr); err == nil {
			names = append(names, sortedKeys(all.SubscriptionGroupTable)...)
		}
	}
	slices.Sort(names)
	return t.notFound(ctx, adminclient.KindGroup, nearest.Hint(t.operand, slices.Compact(names)))
}

// existingGroup returns the routeRoster of a topic, and the result of groupsOn for it.
func (t *tool) existingGroup(ctx context.Context, topic string) (*adminclient.Roster, groupTables, error) {
	r, err := t.routeRoster(ctx, topic)
	if err != nil {
		return r, nil, err
	}
	tables, err := t.groupsOn(ctx, r, t.askMasters)
	return r, tables, err
}

// groupsOn returns the tables of a roster, of which one has the command line's consumer group. They are the
// neighbors' if only those have it. It notes the broker groups that are left out.
func (t *tool) groupsOn(ctx context.Context, r *adminclient.Roster, ask askFunc) (groupTables, error) {
	tables, err := t.searchGroups(ctx, r, ask)
	if _, found := tables.first(t.operand); !found && err == nil {
		return nil, t.groupNotFound(ctx, r, tables)
	}
	return tables, err
}

// searchGroups is groupsOn for a consumer group that need not exist.
func (t *tool) searchGroups(ctx context.Context, r *adminclient.Roster, ask askFunc) (groupTables, error) {
	own := groupTables{}
	others := groupTables{}
	err := ask(r, func(b adminclient.Broker) error {
		if t.client.IsNeighbor(b) {
			return others.read(ctx, t, b)
		}
		return own.read(ctx, t, b)
	})
	for _, tables := range []groupTables{own, others} {
		if _, found := tables.first(t.operand); found || err != nil {
			return tables, err
		}
	}
	return own, nil
}

func defineConsumerShow(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		r, err := orReplicas(t.routeRoster(ctx, ""))
		if err != nil {
			return err
		}
		tables, err := t.groupsOn(ctx, r, t.askGroups)
		if err != nil {
			return err
		}
		config, _ := tables.first(t.operand)
		info := t.readGroup(ctx, r)
		info.Settings = &groupSettings{
			config.ConsumeEnable, config.ConsumeMessageOrderly, config.RetryMaxTimes, config.Attributes,
		}
		info.Notes.add(t.presentGroup(ctx, r, tables).OverridesOfGroup(t.operand))
		return t.printResult(*asJSON, info, info.text)
	}
}

// readGroup returns the figures, the members and the queues of the command line's consumer group.
func (t *tool) readGroup(ctx context.Context, r *adminclient.Roster) groupInfo {
	groups, err := status.ReadConsumers(ctx, t.client, r.Groups(), lag.One(t.operand))
	t.noteUnknown("the lag", err)
	if len(groups) == 0 {
		return describeGroup(lag.Hidden(t.operand))
	}
	g := groups[0]
	if g.Denied {
		return describeGroup(g)
	}
	limited, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	t.noteUnknown("the age of the lag", g.Refine(ctx, t.client))
	t.noteUnknown("the members", g.ReadClients(limited, t.client))
	info := describeGroup(g)
	if g.Members != nil {
		info.Clients = []groupMember{}
	}
	for _, m := range g.Members {
		member := groupMember{ID: m.ID, Addr: m.Addr, Language: m.Language}
		if m.Reported {
			member.Subscriptions = &m.Subscriptions
		}
		info.Clients = append(info.Clients, member)
	}
	info.Queues = []groupQueue{}
	for _, q := range g.Queues {
		info.Queues = append(info.Queues, groupQueue{q.Topic, q.Broker, q.ID, q.Offset, q.Lag, q.Owners})
	}
	slices.SortFunc(info.Queues, func(a, b groupQueue) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.ID, b.ID))
	})
	return info
}

func (info *groupInfo) text() string {
	summary := table{{"Consumer group:", info.Name}, {"State:", info.State}}
	for _, finding := range info.Findings {
		summary.add(" ", finding)
	}
	if info.DeadLetters != nil && *info.DeadLetters > 0 {
		summary.add(" ", "For the dead letters: "+cmdline.Build("castor deadletter list %s", info.Name).String())
	}
	if info.Missed != nil && *info.Missed > 0 {
		summary.add(" ", "For the missed messages: "+cmdline.Build("castor missed list %s", info.Name).String())
	}
	summary = append(summary, table{
		{"Topics:", info.topicsText()},
		{"Members:", known(info.Members, asText)},
		{"Lag:", known(info.Lag, asText)},
		{"Oldest message:", known(info.OldestMs, asAge)},
		{"Messages a second:", known(info.PerSecond, asRate)},
		{"Waiting retries:", known(info.Retries, asText)},
		{"Dead letters:", known(info.DeadLetters, asText)},
		{"Enabled:", asYesOrNo(info.Settings.Enabled)},
		{"Ordered:", asYesOrNo(info.Settings.Ordered)},
		{"Retries of a message:", asText(info.Settings.MaxRetries)},
		{"Attributes:", asPairs(info.Settings.Attributes)},
	}...)
	members := table{{"MEMBER", "ADDRESS", "LANGUAGE", "SUBSCRIPTIONS"}}
	for _, m := range info.Clients {
		members.add(m.ID, m.Addr, m.Language, known(m.Subscriptions, asText))
	}
	queues := table{{"TOPIC", "BROKER GROUP", "QUEUE", "OFFSET", "LAG", "MEMBER"}}
	for _, q := range info.Queues {
		owners := strings.Join(q.Owners, ",")
		if info.Clients == nil {
			owners = unknownCell
		}
		queues.add(q.Topic, q.Broker, asText(q.ID), asText(q.Offset), asText(q.Lag), owners)
	}
	text := summary.String() + info.Notes.text()
	for _, section := range []table{members, queues} {
		if len(section) > 1 {
			text += "\n" + section.String()
		}
	}
	return text
}
