package promise

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/cmdline"
)

// ownKeys describe the place or the present state of one broker group, so no other takes them over.
var ownKeys = []string{
	"brokerPermission", "coldStoreDeleteAll", "drainedHost", "soleZoneReplicas", "startAcceptSendRequestTimeStamp",
	"timerStopDequeue",
}

// Addition says how a broker group gets the settings of a cluster.
type Addition struct {
	// Changes has the values that the broker group is to be given. Each applies at once.
	Changes map[string]string
	// These lines are for the operator. Changed has one for each of Changes.
	Changed, Kept, Impossible, Disputed []string
}

// PlanAddition compares a broker group with the others of its cluster, of which there is at least one. The
// group keeps a value that promises more than theirs. Access control is not compared.
func PlanAddition(target Group, sources []Group) Addition {
	a := Addition{Changes: map[string]string{}}
	lack := target.lack(sources)
	if lack != "" {
		a.Impossible = append(a.Impossible, lack)
	}
	if i := slices.IndexFunc(sources, Group.hasColdStorage); i >= 0 && !target.hasColdStorage() {
		a.Impossible = append(a.Impossible, fmt.Sprintf("%s has cold storage; set coldStorePath in the files of %s",
			sources[i].Name, target.Name))
	}
	for _, key := range slices.Sorted(maps.Keys(target.Settings)) {
		k, isOfGroup := conf.GroupKey(key)
		wouldRefuseSends := replication[key] != nil && lack != ""
		if isOfGroup && k.Group != "Auth" && !slices.Contains(ownKeys, key) && !wouldRefuseSends {
			a.planKey(k, target, sources)
		}
	}
	return a
}

// lack says which replicas or zones a broker group needs to acknowledge as some others do. It is empty if it has them.
func (g Group) lack(others []Group) string {
	for _, other := range others {
		ofRule := max(amount(other.Settings["minInSyncReplicas"]), amount(other.Settings["inSyncReplicas"]))
		if replicas := max(min(other.Replicas, enoughReplicas), int(ofRule)); g.InSync < replicas {
			return fmt.Sprintf("replicas: %s has %d in sync, and needs %d to be like %s",
				g.Name, g.InSync, replicas, other.Name)
		}
		if zones := amount(other.Settings["minInSyncZones"]); zones > 1 && int64(len(g.Zones)) < zones {
			return fmt.Sprintf("zones: %s has %d in sync, and needs %d to be like %s",
				g.Name, len(g.Zones), zones, other.Name)
		}
	}
	return ""
}

func (a *Addition) planKey(k conf.Key, target Group, sources []Group) {
	var values, holders []string
	for _, source := range sources {
		value, has := source.Settings[k.Name]
		areCastor := !source.IsApache && !target.IsApache
		isComparable := areCastor || storage[k.Name] != nil
		if has && isComparable {
			values = append(values, value)
			holders = append(holders, fmt.Sprintf("%.80q on %s", value, source.Name))
		}
	}
	have := target.Settings[k.Name]
	if k.Name == "masterZone" { // An operator may spread the masters over the zones.
		values = slices.DeleteFunc(values, func(zone string) bool {
			return have != "" || !slices.Contains(target.Zones, strings.ToLower(zone))
		})
		values = values[:min(len(values), 1)]
	}
	switch values = slices.Compact(values); {
	case len(values) == 0:
	case len(values) > 1:
		a.Disputed = append(a.Disputed, fmt.Sprintf("%s is %s", k.Name, strings.Join(holders, ", ")))
	case values[0] != have:
		a.planValue(k, target, values[0])
	}
}

func (a *Addition) planValue(k conf.Key, target Group, want string) {
	have := target.Settings[k.Name]
	line := fmt.Sprintf("%s is %.80q on %s, and %.80q on the others", k.Name, have, target.Name, want)
	switch {
	case isStronger(k.Name, have, want):
		a.Kept = append(a.Kept, line)
	case k.Apply == conf.Hot && !target.IsApache:
		a.Changes[k.Name] = want
		a.Changed = append(a.Changed, fmt.Sprintf("%s: %.80q -> %.80q", k.Name, have, want))
	case k.Apply == conf.Restart && !target.IsApache:
		a.Impossible = append(a.Impossible, fmt.Sprintf("%s; run `%v`, and restart its brokers",
			line, SetCommand(target.Name, k.Name, want)))
	case k.Apply == conf.Startup:
		a.Impossible = append(a.Impossible, line+"; correct the files of its brokers, and give them empty stores")
	default:
		a.Impossible = append(a.Impossible, line+"; correct the files of its brokers, and restart them")
	}
}

// SetCommand returns the command that gives a broker group a setting.
func SetCommand(group, key string, value any) cmdline.Line {
	return cmdline.Build("castor config set %s=%s -broker %s", key, value, group)
}
