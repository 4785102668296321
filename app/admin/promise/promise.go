// Package promise compares what broker groups promise of the messages that they have acknowledged:
// on which disks those lie, and for how long. It decides which settings a broker group takes when it
// is added (add.go) or restored (restore.go). It does no I/O.
//
// Invariant: no decision of this package weakens a promise.
package promise

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
)

// scale ranks the values of a setting. A higher rank promises more.
type scale func(value string) int64

// among ranks some values in their order, and any other value below them.
func among(values ...string) scale {
	return func(value string) int64 { return int64(slices.Index(values, value)) }
}

// amount ranks a number. A negative one stands for no limit.
func amount(value string) int64 {
	n, _ := strconv.ParseInt(value, 10, 64) // A broker shows no other text.
	if n < 0 {
		return math.MaxInt64
	}
	return n
}

// copies ranks a number of replicas. With 0 the broker chooses, and may wait for two.
func copies(value string) int64 {
	if value == "0" {
		return 3
	}
	return 2 * amount(value)
}

// storage has the settings that say how a replica keeps a message. Apache RocketMQ gives them the same meaning.
var storage = map[string]scale{
	"flushDiskType":    among("ASYNC_FLUSH", "SYNC_FLUSH"),
	"fileReservedTime": amount,
}

// replication has the settings that say which replicas have a message. A broker group that cannot
// meet them refuses sends.
var replication = map[string]scale{
	"allAckInSyncStateSet":     among("false", "", "true"), // A DLedger group without a value waits for a majority.
	"enableAutoInSyncReplicas": among("true", "false"),
	"inSyncReplicas":           copies,
	"minInSyncReplicas":        copies,
	"minInSyncZones":           amount,
}

// scales has all settings that carry a promise.
var scales = func() map[string]scale {
	all := map[string]scale{
		"cleanFileForciblyEnable":     among("true", "consumed", "false"),
		"coldStoreReservedTime":       amount,
		"compactionDeleteRetentionMs": amount,
		"lockInStrictMode":            among("false", "true"),
		"minLiteTTl":                  amount,
	}
	maps.Copy(all, storage)
	maps.Copy(all, replication)
	return all
}()

// isStronger reports whether a setting carries a promise, and one value promises more than another.
func isStronger(key, value, other string) bool {
	rank := scales[key]
	return rank != nil && rank(value) > rank(other)
}

// enoughReplicas is the number of replicas from which on a broker group outlasts the loss of one without a pause.
const enoughReplicas = 3

// Group is what the promises of a broker group follow from.
type Group struct {
	Name     string
	Settings map[string]string // Those of its master.
	IsApache bool
	// Replicas counts those that can become the master, and InSync those of them that could now.
	Replicas, InSync int
	Zones            []string // Those of the replicas in sync, each once.
}

func (g Group) hasColdStorage() bool { return g.Settings["coldStorePath"] != "" }

// Difference is a promise that some broker groups do not make alike.
type Difference struct {
	Subject string   // A setting, or a noun.
	Values  []string // By group.
	// Strongest is the value that promises most, if each group could be given it by a command. Otherwise it is empty.
	Strongest string
}

// Compare returns the promises in which some broker groups of Castor differ.
func Compare(groups []Group) (differences []Difference) {
	lacksReplicas := slices.ContainsFunc(groups, func(g Group) bool { return g.lack(groups) != "" })
	compare := func(subject string, valueOf func(Group) string) {
		d := Difference{Subject: subject}
		for _, g := range groups {
			d.Values = append(d.Values, valueOf(g))
		}
		if len(slices.Compact(slices.Clone(d.Values))) < 2 {
			return
		}
		wouldRefuseSends := replication[subject] != nil && lacksReplicas
		if rank := scales[subject]; rank != nil && !wouldRefuseSends {
			d.Strongest = slices.MaxFunc(d.Values, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
		}
		differences = append(differences, d)
	}
	for _, key := range slices.Sorted(maps.Keys(scales)) {
		lacksKey := slices.ContainsFunc(groups, func(g Group) bool {
			_, has := g.Settings[key]
			return !has
		})
		if !lacksKey {
			compare(key, func(g Group) string { return g.Settings[key] })
		}
	}
	compare("the number of replicas", func(g Group) string {
		if g.Replicas >= enoughReplicas {
			return strconv.Itoa(enoughReplicas) + " or more"
		}
		return strconv.Itoa(g.Replicas)
	})
	compare("cold storage", func(g Group) string {
		if g.hasColdStorage() {
			return "used"
		}
		return "not used"
	})
	return differences
}
