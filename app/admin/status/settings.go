package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// DifferingSettings describes, one in a line, the settings that differ between the groups of a
// cluster, and what could not be compared. It reads all topics of every master that s shows, and
// adds the unfinished remappings of static topics that it finds to the problems of s.
func DifferingSettings(ctx context.Context, c *adminclient.Client, s *Status) []string {
	clusters := map[string][]adminclient.Broker{}
	lines := []string{}
	for _, g := range s.Groups {
		lines = append(lines, g.differingReplicas()...)
		if r := g.master(); r != nil && g.Cluster != "" {
			master := adminclient.Broker{Cluster: g.Cluster, Name: g.Name, Addr: r.Addr}
			clusters[g.Cluster] = append(clusters[g.Cluster], master)
		} else if len(s.Groups) > 1 {
			lines = append(lines, g.Name+" is not compared: no registered master answers")
		}
	}
	var all []*adminclient.Settings
	for _, name := range slices.Sorted(maps.Keys(clusters)) {
		if masters := clusters[name]; len(masters) > 1 || len(clusters) > 1 {
			groups := c.ReadDefinitions(ctx, masters)
			if all = append(all, groups...); len(masters) > 1 {
				lines = append(lines, differingPromises(groups, s.Promises())...)
				moves, _ := c.Moves(ctx) // Without them, more differences are listed.
				lines = append(lines, describeDifferences(withoutOldQueues(groups, moves))...)
			}
		}
	}
	s.Problems = append(s.Problems, staticProblems(all)...)
	s.Healthy = len(s.Problems) == 0
	return lines
}

// withoutOldQueues gives the queues from which a topic has moved the placement of its new ones, in
// copies of the groups. They differ on purpose while they take no sends.
func withoutOldQueues(
	groups []*adminclient.Settings, moves map[string]adminclient.Move,
) (list []*adminclient.Settings) {
	for _, g := range groups {
		own := *g
		own.Values = maps.Clone(g.Values)
		for topic, move := range moves {
			old, has := g.Topic(topic)
			i := slices.IndexFunc(groups, func(o *adminclient.Settings) bool {
				return slices.Contains(move.To, o.Name)
			})
			if has && i >= 0 && old.Perm&rocketmq.PermWrite == 0 && !slices.Contains(move.To, g.Name) {
				current, _ := groups[i].Topic(topic)
				current.Attributes = old.Attributes
				own.Values[adminclient.TopicKey(topic)] = current
			}
		}
		list = append(list, &own)
	}
	return list
}

func describeDifferences(groups []*adminclient.Settings) (lines []string) {
	inUse := slices.ContainsFunc(groups, (*adminclient.Settings).HasTopics)
	for _, g := range groups {
		for _, kind := range adminclient.Kinds {
			if err := g.Unread[kind]; err != nil {
				lines = append(lines, fmt.Sprintf("%s: %s is not compared: %s", kind, g.Name, errorText(err)))
			}
		}
		if inUse && !g.HasTopics() && g.Unread[adminclient.KindTopic] == nil {
			lines = append(lines, g.Name+" has no topics; see castor group add")
		}
	}
	for _, d := range adminclient.Compare(groups) {
		if !isExpected(d, groups) {
			lines = append(lines, d.String())
		}
	}
	return lines
}

// isExpected reports whether a difference is no fault. A topic may live on some of the groups, the
// queues of a static one follow its mapping, and a broker creates a consumer group with the default
// values when it first meets it.
func isExpected(d adminclient.Difference, groups []*adminclient.Settings) bool {
	switch d.Kind {
	case adminclient.KindTopic:
		isStatic := func(g *adminclient.Settings) bool { return g.Static[d.Name] }
		return len(d.Fields) == 0 || slices.ContainsFunc(groups, isStatic)
	case adminclient.KindGroup:
		var defaults body.SubscriptionGroupConfig
		defaults.SetDefaults()
		defaults.GroupName = d.Name
		return !slices.ContainsFunc(groups, func(g *adminclient.Settings) bool {
			value, ok := g.Values[d.Key]
			return ok && len(adminclient.DifferingFields([]string{"", ""}, []any{value, defaults})) > 0
		})
	}
	return false
}

// staticProblems names the static topics that a tool has left half changed.
func staticProblems(groups []*adminclient.Settings) (problems []Reason) {
	topics, err := static.TopicsIn(groups)
	if err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			problems = append(problems, Reason{Text: line})
		}
	}
	for _, t := range topics {
		if t.Unfinished {
			finish := cmdline.Build("castor admin remappingStaticTopic -t %s -b %s",
				t.Name, strings.Join(t.Leaders, ","))
			problems = append(problems, reasonf("the static topic %q has an unfinished remapping, which "+
				"`%v` finishes: %v", t.Name, finish, Reason{Text: t.Layout.Unfinished()}))
		}
	}
	return problems
}

// unknownSettings has a line for each list of keys that servers were started with and ignore.
func (s *survey) unknownSettings() (list []Reason) {
	servers := map[string][]string{}
	note := func(keys, server string) {
		if keys != "" {
			servers[keys] = append(servers[keys], server)
		}
	}
	for _, b := range s.brokers {
		note(b.SettingsUnknown, b.Addr)
	}
	for i, h := range s.health {
		note(h.UnknownKeys, s.nameServers[i].Addr)
	}
	for _, c := range s.controllers {
		note(c.Health.UnknownKeys, c.Addr)
	}
	for _, r := range s.newestReports() {
		if r.Proxy != nil && !r.Stopped {
			note(r.Proxy.UnknownKeys, r.Instance)
		}
	}
	for _, keys := range slices.Sorted(maps.Keys(servers)) {
		list = append(list, reasonf("no server knows the setting %s; correct the configuration of %s, and restart",
			keys, strings.Join(servers[keys], ", ")))
	}
	return list
}
