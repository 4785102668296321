package kubecmd

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
)

const (
	minReplicasKey = "minInSyncReplicas"
	minZonesKey    = "minInSyncZones"
	allAckKey      = "allAckInSyncStateSet"
	coldHoursKey   = "coldStoreReservedTime"
	// uneditedPrefix marks, among a running broker's settings, the value of its file that a command has overridden.
	uneditedPrefix = "file:"
)

// guard says which changes of some keys do harm.
type guard struct {
	keys  string // Separated by blanks. Each role has only some of them.
	harms func(key string, old, next settings) bool
	harm  string
	// effect is set if an operator who wants it can have it from castor config set.
	effect conf.Effect
	// whileServing is set if a cluster that is down may need the change.
	whileServing bool
}

var guards = append([]guard{{
	keys:  "storePathRootDir storePathEpochFile storePathBrokerIdentity controllerStorePath kvConfigPath coldStorePath",
	harms: differs, harm: "its servers would not find their data",
}, {
	keys:  "objectStoreEndpoint authKeyPath storePathDLedgerCommitLog",
	harms: differs, harm: "its servers would not find their data",
}, {
	keys: "storePathCommitLog", harms: dropsLogFolder, harm: "its servers would not find their data",
}, {
	keys:  "mappedFileSizeCommitLog mappedFileSizeConsumeQueue maxHashSlotNum maxIndexNum",
	harms: differs, harm: "the files of its stores have the former size",
}, {
	keys:  "brokerName brokerClusterName brokerZone enableControllerMode enableDLegerCommitLog controllerDLegerGroup",
	harms: differs, harm: "its stores have the former identity",
}, {
	keys: "listenPort", harms: differs, harm: "its Service leads to the former port",
}, {
	keys: "messageDelayLevel", harms: differs, harm: "its delayed messages have the former levels", whileServing: true,
}, {
	keys: "groupAddress", harms: differs, harm: "its clients know the former address", whileServing: true,
}, {
	keys: "namesrvAddr controllerAddr", harms: dropsAllAddrs, harm: "it would leave all at once", whileServing: true,
}, {
	keys:  "grpcServerPort remotingListenPort bindAddress startAcceptSendRequestTimeStamp tls.server.need.client.auth",
	harms: leavesDefault, harm: "that could shut its clients out", whileServing: true,
}}, declaredGuards()...)

var declaredKeys = slices.Concat(conf.Keys(&conf.Broker{}), conf.Keys(&conf.Proxy{}))

var effects = map[conf.Effect]string{
	conf.Deletes: "messages would be deleted sooner", conf.Hastens: "expired messages would be deleted sooner",
	conf.Refuses: "requests that succeed now could fail", conf.Discards: "open transactions would be discarded sooner",
}

func declaredGuards() (list []guard) {
	for _, k := range declaredKeys {
		if k.Harm.Effect != "" && !slices.ContainsFunc(list, func(g guard) bool { return g.keys == k.Name }) {
			harms := func(key string, old, next settings) bool { return k.Harm.IsDone(old[key], next[key]) }
			list = append(list, guard{keys: k.Name, harms: harms, harm: effects[k.Harm.Effect], effect: k.Harm.Effect})
		}
	}
	return list
}

func number(values settings, key string) int64 {
	n, _ := strconv.ParseInt(values[key], 10, 64)
	return n
}

// differs allows a key to get its first value.
func differs(key string, old, next settings) bool {
	return old[key] != "" && next[key] != old[key] && next[key] != placeholderZone && old[key] != placeholderZone
}

func leavesDefault(key string, old, next settings) bool {
	isDefault := func(k conf.Key) bool { return k.Name == key && k.Default == next[key] }
	return next[key] != old[key] && !slices.ContainsFunc(declaredKeys, isDefault)
}

func dropsAllAddrs(key string, old, next settings) bool {
	isKept := func(addr string) bool { return slices.Contains(cluster.SplitAddrs(old[key]), addr) }
	return old[key] != "" && next[key] != "" && !slices.ContainsFunc(cluster.SplitAddrs(next[key]), isKept)
}

// dropsLogFolder allows further folders, and a folder that becomes read-only.
func dropsLogFolder(key string, old, next settings) bool {
	folders := func(values settings) (writable, readOnly []string) {
		s := conf.Store{
			StorePathCommitLog: values[key], ReadOnlyCommitLogStorePaths: values["readOnlyCommitLogStorePaths"],
			RocketmqBrokerMultiPathSplitter: values["rocketmq.broker.multiPathSplitter"],
		}
		return s.CommitLogDirs()
	}
	used := slices.Concat(folders(old))
	kept := slices.Concat(folders(next))
	return slices.ContainsFunc(used, func(folder string) bool { return !slices.Contains(kept, folder) })
}

// judgeSettings compares the wanted settings of a set with those of its running servers. A value
// that one of them has is accepted, so that a rollout that has stopped halfway can be undone.
// If none answers, the record of the last upgrade takes their place.
func (v *verdict) judgeSettings(set string, servers []settings) {
	next := v.settings[set]
	former := servers
	if last := v.lastSettings[set]; len(servers) == 0 && last != nil {
		former = []settings{last}
	}
	var said []string // Several paths follow from one, so each harm is named once.
	for _, g := range guards {
		for key := range strings.FieldsSeq(g.keys) {
			_, hasKey := next[key]
			// A file cannot shorten the retention of cold storage.
			isSafe := func(old settings) bool {
				inFile, isOverridden := old[uneditedPrefix+key]
				isUnedited := isOverridden && inFile == next[key]
				return isUnedited || key == coldHoursKey || !g.harms(key, old, next)
			}
			if !hasKey || len(former) == 0 || slices.ContainsFunc(former, isSafe) || slices.Contains(said, g.harm) ||
				!v.binds(g, set, key, len(servers) > 0) {
				continue
			}
			if g.effect == conf.Hastens {
				v.note("%s runs with %s=%q, and gets %q: %s.", set, key, former[0][key], next[key], g.harm)
				continue
			}
			f := v.refuse("%s runs with %s=%q, and would get %q: %s. Give its config the running value.",
				set, key, former[0][key], next[key], g.harm)
			if g.effect != "" && set != status.PartProxy {
				f.Text += " If you want the change, first run:"
				f.run(v.setCommand(set, key, next[key]))
			} else if g.effect == "" {
				said = append(said, g.harm)
			}
		}
	}
	if v.groups[set] > 0 {
		v.judgeWantedRule(set, next, servers)
	}
}

// binds reports whether a guard applies to a key. A cluster that is down may need any value but one that
// leaves its store. The record does not know the limits that commands have given to a broker.
func (v *verdict) binds(g guard, set, key string, answers bool) bool {
	switch {
	case answers:
		return v.serves || !g.whileServing
	case v.serves:
		return g.effect == "" || set == status.PartProxy
	default:
		return strings.HasPrefix(v.lastSettings[set][key], storeFolder)
	}
}

// judgeNewGroup names the settings of commands that the file of a new broker group lacks. It refuses
// those whose lack does harm, such as the former retention for the group's share of each topic.
func (v *verdict) judgeNewGroup(group string, others []settings) {
	next := v.settings[group]
	for _, key := range slices.Sorted(maps.Keys(next)) {
		i := slices.IndexFunc(others, func(other settings) bool {
			inFile, isOverridden := other[uneditedPrefix+key]
			if key == coldHoursKey { // A broker does not tell who has set it.
				return other["coldStorePath"] != "" && next["coldStorePath"] != ""
			}
			return isOverridden && inFile == next[key]
		})
		if i < 0 || slices.ContainsFunc(others, func(other settings) bool { return other[key] == next[key] }) {
			continue
		}
		text := fmt.Sprintf("the new broker group %s gets %s=%q, but another runs with %q.",
			group, key, next[key], others[i][key])
		if isWorse(key, others[i], next) {
			v.refuse("%s Put that into its config.", text)
		} else {
			v.note("%s", text)
		}
	}
}

func isWorse(key string, old, next settings) bool {
	return slices.ContainsFunc(guards, func(g guard) bool {
		return slices.Contains(strings.Fields(g.keys), key) && g.effect != conf.Hastens && g.harms(key, old, next)
	})
}

// judgeWantedRule refuses settings with which a group of the wanted size can never take a send.
func (v *verdict) judgeWantedRule(group string, next settings, servers []settings) {
	keys := []string{minReplicasKey, minZonesKey}
	if next[allAckKey] == "false" {
		keys = append(keys, "inSyncReplicas")
	}
	for _, key := range keys {
		if n := number(next, key); n > int64(v.groups[group]) {
			v.refuse("with %s=%d and %d replicas, every send to %s would fail. Lower it in its config.",
				key, n, v.groups[group], group)
		}
	}
	zones := map[string]bool{}
	for _, old := range servers {
		zones[strings.ToLower(old["brokerZone"])] = true
	}
	if n := number(next, minZonesKey); len(servers) >= v.groups[group] && n > int64(len(zones)) {
		v.refuse("the pods of %s run in %d zones, so with %s=%d every send would fail. Give them their zones first.",
			group, len(zones), minZonesKey, n)
	}
	if next["asyncLearner"] == "true" {
		v.refuse("with asyncLearner=true, no replica of %s could be master. Remove it from its config.", group)
	}
}
