package status

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
)

// protectionProblems names the replicas that refuse clients for their weak protection.
func (g *GroupStatus) protectionProblems() (problems []Reason) {
	for _, r := range g.Replicas {
		if text := r.State.WeakProtection; text != "" && !r.Drained {
			problems = append(problems, reasonf("%s of %s: %v", r.Addr, g.Name, Reason{Text: text}))
		}
	}
	return problems
}

// differingReplicas describes the keys of a broker group that do not have one value on its replicas.
func (g *GroupStatus) differingReplicas() (lines []string) {
	holders := map[string]map[string][]string{} // The addresses by key and value.
	for _, r := range g.Replicas {
		if text := r.State.SettingsUnapplied; text != "" {
			lines = append(lines, fmt.Sprintf("%s of %s: %s", r.Addr, g.Name, text))
		}
		if text := r.State.SettingsUnlogged; text != "" {
			lines = append(lines, fmt.Sprintf("%s of %s has changes that its broker group has not logged: %s",
				r.Addr, g.Name, text))
		}
		for key, value := range r.State.Config {
			// The keys of cold storage are among its problems.
			if k, ok := conf.GroupKey(key); ok && r.State.IsCastor && k.Group != "ColdStore" {
				if holders[key] == nil {
					holders[key] = map[string][]string{}
				}
				holders[key][value] = append(holders[key][value], r.Addr)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(holders)) {
		var parts []string
		for _, value := range slices.Sorted(maps.Keys(holders[key])) {
			parts = append(parts, fmt.Sprintf("%.80q on %s", value, strings.Join(holders[key][value], ", ")))
		}
		if len(parts) > 1 {
			lines = append(lines, fmt.Sprintf("%s differs within %s: %s", key, g.Name, strings.Join(parts, "; ")))
		}
	}
	return lines
}

// guaranteeOfAll returns the master's guarantee. The master knows only its own disk, so "on disk" is
// withdrawn unless every replica that may count for an acknowledgement is known to sync too.
func (g *GroupStatus) guaranteeOfAll() string {
	var others []string
	for _, r := range g.Replicas {
		counts := r.InSync == nil || *r.InSync
		if counts && !r.Master && r.State.Config["flushDiskType"] != "SYNC_FLUSH" {
			others = append(others, r.Addr)
		}
	}
	if len(others) == 0 {
		return g.Guarantee
	}
	where := "synced by the master, but perhaps only in memory on " + strings.Join(others, ", ")
	withdrawn := onDisks.ReplaceAllLiteralString(g.Guarantee, "have the message, "+where)
	return strings.Replace(withdrawn, ", or a power loss of all", "", 1)
}

// onDisks does not match a guarantee that speaks of memory, or of the master alone.
var onDisks = regexp.MustCompile(`have the message, (\d+ of them )?on disk`)
