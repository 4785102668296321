package offset

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestReadingsAreRemovedByEitherName(t *testing.T) {
	var table readingTable
	keys := []Key{
		{Group: "g", Topic: "t", QueueID: 2}, {Group: "g", Topic: "t"}, {Group: "g", Topic: "u"},
		{Group: "h", Topic: "t"}, {Group: "h", Topic: "u"},
	}
	for round := range int64(2) {
		for _, k := range keys {
			table.put(&reading{key: k, rejected: round})
		}
	}
	check.Equal(t, "size", table.size, len(keys))
	for _, k := range keys {
		check.Equal(t, "reading", *table.get(k), reading{key: k, rejected: 1})
	}
	check.Equal(t, "readings of a topic", len(table.ofTopic("t")), 3)
	table.removeTopic("t")
	check.Equal(t, "size without a topic", table.size, 2)
	table.removeGroup("g")
	check.Equal(t, "size without a group", table.size, 1)
	check.Equal(t, "remaining reading", table.get(keys[4]) != nil, true)
	table.removeTopic("u")
	check.Equal(t, "remaining groups", len(table.groups), 0)
}

func TestFullTableOfReadingsOnlyReplaces(t *testing.T) {
	var table readingTable
	known, other := Key{Group: "g", Topic: "t"}, Key{Group: "h", Topic: "t"}
	table.put(&reading{key: known})
	table.size = maxReadings
	table.put(&reading{key: known, rejected: 7})
	table.put(&reading{key: other})
	check.Equal(t, "replaced reading", table.get(known).rejected, 7)
	check.Equal(t, "groups", len(table.groups), 1)
}

func TestReadingsFollowTheMemory(t *testing.T) {
	ledger := limits.NewLedger(limits.BrokerWeight, nil)
	ledger.Resize(3 * limits.ReadingKind.Cost)
	table := readingTable{memory: ledger.Open(limits.ReadingKind)}
	for id := range int32(3) {
		table.put(&reading{key: Key{Group: "g", Topic: "t", QueueID: id}})
	}
	check.Equal(t, "size", table.size, 2)
}

func TestReadingsAreChargedByTheirNames(t *testing.T) {
	var table readingTable
	group := strings.Repeat("g", 400)
	table.put(&reading{key: Key{Group: "g", Topic: "t"}})
	table.put(&reading{key: Key{Group: group, Topic: "t"}})
	check.Equal(t, "units", table.units(), 6)
	table.removeGroup(group)
	check.Equal(t, "units after a removal", table.units(), 1)
}
