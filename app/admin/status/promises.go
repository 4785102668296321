package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/internal/rocketmq"
)

// maxNamedTopics bounds the topics in one line about promises.
const maxNamedTopics = 5

// Promises returns what the promises of each broker group follow from, by name. It leaves out the
// broker groups whose master does not answer.
func (s *Status) Promises() map[string]promise.Group {
	groups := map[string]promise.Group{}
	for _, g := range s.Groups {
		master := g.master()
		if master == nil {
			continue
		}
		p := promise.Group{Name: g.Name, Settings: master.State.Config, IsApache: !master.State.IsCastor}
		for _, r := range g.Replicas {
			if r.Stale || r.State.Config["asyncLearner"] == "true" {
				continue
			}
			p.Replicas++
			isBehind := r.InSync != nil && !*r.InSync
			if r.Error != "" || isBehind {
				continue
			}
			p.InSync++
			if r.Zone != "" && !slices.Contains(p.Zones, r.Zone) {
				p.Zones = append(p.Zones, r.Zone)
			}
		}
		groups[g.Name] = p
	}
	return groups
}

// differingPromises names the topics whose sends go to broker groups of Castor that promise different things.
func differingPromises(groups []*adminclient.Settings, promises map[string]promise.Group) (lines []string) {
	takers := map[string][]string{} // The broker groups, by topic.
	for _, g := range groups {
		for key := range g.Values {
			topic, _ := g.Topic(key.Name)
			takesSends := topic.Perm&rocketmq.PermWrite != 0 && topic.WriteQueueNums > 0
			if key.Kind == adminclient.KindTopic && takesSends && !promises[g.Name].IsApache {
				takers[key.Name] = append(takers[key.Name], g.Name)
			}
		}
	}
	topics := map[string][]string{} // By the list of their broker groups.
	for _, topic := range slices.Sorted(maps.Keys(takers)) {
		list := fmt.Sprintf("%q", takers[topic])
		topics[list] = append(topics[list], topic)
	}
	for _, list := range slices.Sorted(maps.Keys(topics)) {
		var compared []promise.Group
		for _, name := range takers[topics[list][0]] {
			compared = append(compared, promises[name])
		}
		for _, d := range promise.Compare(compared) {
			lines = append(lines, fmt.Sprintf("the broker groups of %s promise different things: %s",
				nameTopics(topics[list]), describePromise(d, compared)))
		}
	}
	return lines
}

func nameTopics(topics []string) string {
	var names []string
	for _, topic := range topics[:min(len(topics), maxNamedTopics)] {
		names = append(names, fmt.Sprintf("%q", topic))
	}
	if more := len(topics) - len(names); more > 0 {
		return fmt.Sprintf("%s and %d more topics", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

// describePromise ends with the commands that give all broker groups the strongest value of a setting.
func describePromise(d promise.Difference, groups []promise.Group) string {
	var values, commands []string
	for i, g := range groups {
		values = append(values, d.Values[i]+" on "+g.Name)
		if d.Strongest != "" && d.Values[i] != d.Strongest {
			commands = append(commands, fmt.Sprintf("`%v`", promise.SetCommand(g.Name, d.Subject, d.Strongest)))
		}
	}
	text := d.Subject + " is " + strings.Join(values, ", ")
	if len(commands) > 0 {
		text += "; run " + strings.Join(commands, " and ")
	}
	return text
}
