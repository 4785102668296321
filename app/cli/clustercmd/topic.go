package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/topicinfo"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/groupcmd"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
)

const sizeDetails = `The size is estimated from a sample of the messages, and counts one replica. The rate is
the average of the last minute. The exit code is 3 if a broker group has not answered.`

func topicCommand(env cli.Env) cli.Command {
	const brief = "list, show, create, update, move, delete and restore topics"
	return cli.Command{Name: "topic", Brief: brief, Sub: []cli.Command{
		subcommand(env, defineTopicList, cli.Command{
			Name: "topic list", Brief: "list the topics with their sizes and rates", Details: sizeDetails,
			Example: "castor topic list\ncastor topic list -json",
		}),
		subcommand(env, defineTopicShow, cli.Command{
			Name: "topic show", Operands: "TOPIC", Details: sizeDetails, Example: "castor topic show Orders",
			Brief: "show a topic's size, rate, retention, queues and consumer groups",
		}),
		subcommand(env, defineTopicCreate, cli.Command{
			Name: "topic create", Operands: "NAME", Brief: "create a topic on every broker group",
			Example: "castor topic create Orders\ncastor topic create Payments -type FIFO -queues 4 -retention 1d",
		}),
		subcommand(env, defineTopicUpdate, cli.Command{
			Name: "topic update", Operands: "TOPIC", Brief: "change the settings of a topic that the flags name",
			Example: "castor topic update Orders -queues 16\n" +
				"castor topic update Orders -attribute deletion.protection=true",
		}),
		subcommand(env, defineTopicDelete, cli.Command{
			Name: "topic delete", Operands: "TOPIC", Brief: "delete a topic with its messages",
			Example: "castor topic delete Orders",
		}),
		restoreTopicCommand(env), groupcmd.MoveCommand(env),
	}}
}

// topicInfo describes a topic on the broker groups that have answered. What is unknown is nil.
type topicInfo struct {
	Name string  `json:"name"`
	Type *string `json:"type"`
	// Queues is the sum of the broker groups' read queues, or the number of logical queues.
	Queues    *int32      `json:"queues"`
	Messages  *int64      `json:"messages"`
	Bytes     *int64      `json:"estimatedBytes"`
	PerSecond *float64    `json:"messagesPerSecond"`
	Kept      *usage.Kept `json:"kept,omitempty"`
	// Waiting is only for show.
	Waiting *usage.Waiting `json:"waiting,omitempty"`
	// RetentionHours is the shortest of the broker groups. It is -1 without a limit.
	RetentionHours *int64            `json:"retentionHours"`
	Attributes     map[string]string `json:"attributes"`
	Parts          []topicPart       `json:"brokerGroups"`
	// Incomplete means that a broker group which may have the topic has no master, or has not answered.
	Incomplete bool          `json:"incomplete"`
	Readers    []topicReader `json:"consumerGroups,omitzero"` // Only for show.
	Move       *topicMove    `json:"move,omitempty"`          // Only for show.
	Notes      notes         `json:"notes,omitempty"`

	told *usage.Topic // The sum of the broker groups that tell their sizes, which Apache's do not.
}

// topicPart is a topic on one broker group.
type topicPart struct {
	Broker      string `json:"name"`
	ReadQueues  *int32 `json:"readQueues"`
	WriteQueues *int32 `json:"writeQueues"`
	Readable    *bool  `json:"readable"`
	Writable    *bool  `json:"writable"`

	read topicinfo.Part
}

// topicReader is a consumer group's position in one topic.
type topicReader struct {
	Name    string `json:"name"`
	Members *int   `json:"members"`
	Lag     *int64 `json:"lag"`
}

// readTopics returns one topic or usage.All, by name.
func (t *tool) readTopics(ctx context.Context, r *adminclient.Roster, name string) (map[string]topicInfo, error) {
	byName := map[string][]topicinfo.Part{}
	answers := 0
	var noUsage error
	err := t.askGroups(r, func(b adminclient.Broker) error {
		a, err := topicinfo.Read(ctx, t.client, b, topicinfo.Query{Topic: name, Settings: true})
		if err != nil {
			return err
		}
		if a.UsageErr != nil && !errors.Is(a.UsageErr, adminclient.ErrNoUsage) {
			return a.UsageErr
		}
		t.noteUnknown("the settings", a.ConfigErr)
		t.noteUnknown("the brokers' retention", a.SettingsErr)
		noUsage = cmp.Or(noUsage, a.UsageErr)
		for name, part := range a.Parts {
			byName[name] = append(byName[name], part)
		}
		answers++
		return nil
	})
	topics := map[string]topicInfo{}
	for name, parts := range byName {
		info := describeTopic(name, parts)
		info.Incomplete = len(r.Missing) > 0 || answers < len(r.Masters())
		if info.told == nil {
			t.noteUnknown("the sizes", noUsage)
		}
		topics[name] = info
	}
	return topics, err
}

func describeTopic(name string, parts []topicinfo.Part) topicInfo {
	sum := topicinfo.Total(parts)
	info := topicInfo{
		Name: name, Queues: sum.Queues, Messages: sum.Messages, Bytes: sum.Bytes, PerSecond: sum.PerSecond,
		Kept: sum.Kept, RetentionHours: sum.RetentionHours, told: sum.Told,
	}
	for _, p := range parts {
		part := topicPart{Broker: p.Name, read: p}
		if c := p.Config; c != nil {
			part.ReadQueues = &c.ReadQueueNums
			part.WriteQueues = &c.WriteQueueNums
			part.Readable = new(p.Permission()&rocketmq.PermRead != 0)
			part.Writable = new(p.Permission()&rocketmq.PermWrite != 0)
			info.Notes.add(p.Limits())
			info.Notes.add(planner.TopicOverrides(c.TopicConfig, p.Settings))
		}
		info.Parts = append(info.Parts, part)
	}
	if sum.Queues != nil { // Every part has its configuration.
		info.Attributes = parts[0].Config.Attributes
		info.Type = new(topicinfo.Type(&parts[0].Config.TopicConfig))
	}
	return info
}

// atLeast marks a sum that may lack a broker group.
func (info *topicInfo) atLeast(sum string) string {
	if info.Incomplete && sum != unknownCell {
		return ">=" + sum
	}
	return sum
}

// usageTexts returns lower bounds if a broker group has not told its part.
func (info *topicInfo) usageTexts() (messages, size, rate string) {
	u := info.told
	switch {
	case u == nil:
		return unknownCell, unknownCell, unknownCell
	case info.Incomplete || info.Messages == nil:
		return ">=" + asText(u.Messages), ">=" + printable.Size(u.Bytes), fmt.Sprintf(">=%.1f", u.PerSecond)
	}
	return asText(u.Messages), printable.Size(u.Bytes), asRate(u.PerSecond)
}

func (info *topicInfo) retentionText() string {
	if rocketmq.IsCompacted(info.Attributes) {
		return "compacted"
	}
	return known(info.RetentionHours, asHours)
}

func defineTopicList(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		r, err := orReplicas(t.roster(ctx))
		if err != nil {
			return err
		}
		topics, err := t.readTopics(ctx, r, usage.All)
		if err != nil {
			return err
		}
		list := []topicInfo{}
		for _, name := range sortedKeys(topics) {
			if !adminclient.IsSystemTopic(name, r.Groups()) {
				list = append(list, topics[name])
			}
		}
		return t.printResult(*asJSON, list, func() string {
			rows := table{{"NAME", "TYPE", "QUEUES", "MESSAGES", "EST. SIZE", "IN/S", "RETENTION"}}
			for _, i := range list {
				messages, size, rate := i.usageTexts()
				rows.add(i.Name, known(i.Type, asText), i.atLeast(known(i.Queues, asText)),
					messages, size, rate, i.retentionText())
			}
			return rows.String()
		})
	}
}

func defineTopicShow(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		if err := cli.CheckName(t.operand); err != nil {
			return err
		}
		r, err := t.topicRoster(ctx)
		if err != nil {
			return err
		}
		topics, err := t.readTopics(ctx, r, t.operand)
		if err != nil {
			return err
		}
		info, found := topics[t.operand]
		if !found {
			return t.topicNotFound(ctx)
		}
		t.readReaders(ctx, r, &info)
		info.Waiting = t.readWaiting(ctx, r)
		info.Move = t.readMove(ctx, r, &info)
		return t.printResult(*asJSON, info, info.text)
	}
}

func (t *tool) topicNotFound(ctx context.Context) error {
	names, _ := t.client.Topics(ctx) // Without them there is no suggestion.
	names = slices.DeleteFunc(names, func(name string) bool { return name == t.operand })
	return t.notFound(ctx, adminclient.KindTopic, nearest.Hint(t.operand, names))
}

// readReaders adds the consumer groups of a topic, unless they are unknown.
func (t *tool) readReaders(ctx context.Context, r *adminclient.Roster, info *topicInfo) {
	brokers := slices.DeleteFunc(runningGroups(r), func(b adminclient.Broker) bool {
		return !slices.ContainsFunc(info.Parts, func(p topicPart) bool { return p.Broker == b.Name })
	})
	names, err := t.client.TopicGroups(ctx, brokers, info.Name)
	if err != nil {
		t.noteUnknown("the consumer groups", err)
		return
	}
	info.Readers = []topicReader{}
	names = slices.DeleteFunc(names, isBookkeeping)
	if len(names) == 0 {
		return
	}
	groups, err := lag.Read(ctx, t.client, brokers, adminext.BacklogQuery{Groups: names, Queues: true})
	t.noteUnknown("the lags", err)
	for _, name := range names {
		reader := topicReader{Name: name}
		if i := slices.IndexFunc(groups, func(g *lag.Group) bool { return g.Group == name }); i >= 0 {
			reader.Members = membersOf(groups[i])
			reader.Lag = lagIn(groups[i], info.Name)
		}
		info.Readers = append(info.Readers, reader)
	}
}

// lagIn returns a consumer group's lag in one topic, or nil if it is unknown.
func lagIn(g *lag.Group, topic string) *int64 {
	if !g.LagKnown() {
		return nil
	}
	var sum int64
	for _, q := range g.Queues {
		if q.Topic == topic {
			sum += q.Lag
		}
	}
	return &sum
}

func (info *topicInfo) text() string {
	attributes := unknownCell
	if info.Type != nil {
		attributes = asPairs(info.Attributes)
	}
	messages, size, rate := info.usageTexts()
	sections := []string{table{
		{"Topic:", info.Name},
		{"Type:", known(info.Type, asText)},
		{"Messages:", messages},
		{"Estimated size:", size},
		{"Messages a second:", rate},
		{"Waiting messages:", info.Waiting.String()},
		{"Retention:", info.retentionText()},
		{"Attributes:", attributes},
	}.String() + info.keptText() + info.Notes.text()}
	parts := table{{"BROKER GROUP", "READ QUEUES", "WRITE QUEUES", "READABLE", "WRITABLE"}}
	for _, p := range info.Parts {
		parts.add(p.Broker, known(p.ReadQueues, asText), known(p.WriteQueues, asText),
			known(p.Readable, asYesOrNo), known(p.Writable, asYesOrNo))
	}
	sections = append(sections, parts.String())
	readers := table{{"CONSUMER GROUP", "MEMBERS", "LAG"}}
	for _, reader := range info.Readers {
		readers.add(reader.Name, known(reader.Members, asText), info.atLeast(known(reader.Lag, asText)))
	}
	if len(info.Readers) > 0 {
		sections = append(sections, readers.String())
	} else if info.Readers != nil && !info.Incomplete {
		sections = append(sections, "No consumer group reads it.\n")
	}
	if info.Move != nil {
		sections = append(sections, info.Move.text(info.Name))
	}
	return strings.Join(sections, "\n")
}
