package promise

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// settings returns the defaults, with the values of some words of the form KEY=VALUE.
func settings(words string) map[string]string {
	all := conf.Default[conf.Broker]().GroupValues()
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		all[key] = value
	}
	return all
}

func trio(name, words string, zones ...string) Group {
	return Group{Name: name, Settings: settings(words), Replicas: 3, InSync: 3, Zones: zones}
}

func TestEveryNamedSettingBelongsToTheBrokerGroup(t *testing.T) {
	for key := range maps.Keys(scales) {
		_, ok := conf.GroupKey(key)
		check.Equal(t, key, ok, true)
	}
	for _, key := range ownKeys {
		_, ok := conf.GroupKey(key)
		check.Equal(t, key, ok, true)
	}
}

func TestPlanAddition(t *testing.T) {
	lone := Group{Name: "b", Settings: settings(""), Replicas: 3, InSync: 1}
	apache := func(g Group) Group {
		g.IsApache = true
		return g
	}
	const sites = "minInSyncZones=2 masterZone=east"
	for name, c := range map[string]struct {
		target        Group
		sources       []Group
		changes, line string
	}{
		"alike": {target: trio("b", ""), sources: []Group{trio("a", "")}},
		"weaker": {
			target:  trio("b", "flushDiskType=ASYNC_FLUSH"),
			sources: []Group{trio("a", "fileReservedTime=720 enablePropertyFilter=true coldStoreReservedTime=-1")},
			changes: "coldStoreReservedTime:-1 enablePropertyFilter:true fileReservedTime:720 flushDiskType:SYNC_FLUSH",
		},
		"stronger": {
			target: trio("b", ""), sources: []Group{trio("a", "minInSyncReplicas=1")},
			line: `kept: [minInSyncReplicas is "0" on b, and "1" on the others]`,
		},
		"state": {
			target:  trio("b", ""),
			sources: []Group{trio("a", "drainedHost=h brokerPermission=4 authLogOnly=true")},
		},
		"sites": {
			target: trio("b", "", "east", "west"), sources: []Group{trio("a", sites)},
			changes: "masterZone:east minInSyncZones:2",
		},
		"own master zone": {
			target: trio("b", "masterZone=west", "east", "west"), sources: []Group{trio("a", "masterZone=east")},
		},
		"one zone": {
			target: trio("b", "", "north"), sources: []Group{trio("a", sites)},
			line: "impossible: [zones: b has 1 in sync, and needs 2 to be like a]",
		},
		"one replica": {
			target: lone, sources: []Group{trio("a", "minInSyncReplicas=2")},
			line: "impossible: [replicas: b has 1 in sync, and needs 3 to be like a]",
		},
		"cold storage": {
			target: trio("b", ""), sources: []Group{trio("a", "coldStorePath=/cold")}, line: "set coldStorePath",
		},
		"restart": {
			target: trio("b", ""), sources: []Group{trio("a", "traceTopicEnable=true")},
			line: "`castor config set traceTopicEnable=true -broker b`, and restart",
		},
		"startup": {target: trio("b", ""), sources: []Group{trio("a", "messageDelayLevel=1s")}, line: "empty stores"},
		"dispute": {
			target: trio("c", ""), sources: []Group{trio("a", "fileReservedTime=720"), trio("b", "")},
			line: `disputed: [fileReservedTime is "720" on a, "72" on b]`,
		},
		"from Apache": {
			target: trio("b", ""), sources: []Group{apache(trio("a", "fileReservedTime=720 slaveTimeout=1"))},
			changes: "fileReservedTime:720",
		},
		"to Apache": {
			target: apache(trio("b", "flushDiskType=ASYNC_FLUSH")), sources: []Group{trio("a", "")},
			line: "correct the files of its brokers, and restart them",
		},
	} {
		a := PlanAddition(c.target, c.sources)
		check.Equal(t, name, fmt.Sprint(a.Changes), "map["+c.changes+"]")
		lines := fmt.Sprint("kept: ", a.Kept, " impossible: ", a.Impossible, " disputed: ", a.Disputed)
		check.Equal(t, name+": "+lines, strings.Contains(lines, c.line), true)
		check.Equal(t, name+": "+lines, len(a.Kept)+len(a.Impossible)+len(a.Disputed) > 0, c.line != "")
	}
}

func TestPlanRestoration(t *testing.T) {
	for _, c := range []struct{ backup, file, changes, overridden string }{
		{},
		{file: "minInSyncZones=2 masterZone=east", changes: "masterZone:east minInSyncZones:2"},
		{backup: "flushDiskType=ASYNC_FLUSH", changes: "flushDiskType:SYNC_FLUSH"},
		{backup: "drainedHost=h soleZoneReplicas=1", changes: "drainedHost: soleZoneReplicas:0"},
		{backup: "masterZone=west maxMessageSize=1000 authLogOnly=true later=1"},
		{backup: "fileReservedTime=720", file: "fileReservedTime=100", overridden: "fileReservedTime=100"},
		{backup: "minInSyncZones=2", overridden: "minInSyncZones=1"},
	} {
		file := conf.Default[conf.Broker]()
		file.EnableControllerMode = true
		file.ControllerAddr = "127.0.0.1:9878"
		file.BrokerZone = "east"
		file = check.Must(file.With(settings(c.file)))
		r := PlanRestoration(settings(c.backup), file)
		check.Equal(t, fmt.Sprint(c), fmt.Sprint(r.Changes), "map["+c.changes+"]")
		check.Equal(t, fmt.Sprint(r), strings.Contains(fmt.Sprint(r.Overridden), c.overridden), true)
		check.Equal(t, fmt.Sprint(r), len(r.Overridden) > 0, c.overridden != "")
	}
}

func TestCompare(t *testing.T) {
	five := trio("b", "maxMessageSize=1000")
	five.Replicas = 5
	delete(five.Settings, "lockInStrictMode")
	check.Equal(t, "alike", len(Compare([]Group{trio("a", ""), five})), 0)
	single := trio("b", "fileReservedTime=720 coldStorePath=/cold minInSyncReplicas=1")
	single.Replicas = 1
	single.InSync = 1
	check.Equal(t, "unlike", fmt.Sprint(Compare([]Group{trio("a", ""), single})),
		"[{fileReservedTime [72 720] 720} {minInSyncReplicas [0 1] } "+
			"{the number of replicas [3 or more 1] } {cold storage [not used used] }]")
}
