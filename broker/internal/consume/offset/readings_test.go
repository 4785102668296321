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
	table.charge("g", usage{size: maxReadings})
	table.put(&reading{key: known, rejected: 7})
	table.put(&reading{key: other})
	check.Equal(t, "replaced reading", table.get(known).rejected, 7)
	check.Equal(t, "groups", len(table.groups), 1)
}

// roomFor returns the memory for so many readings.
func roomFor(readings int64) *limits.Account {
	ledger := limits.NewLedger(limits.BrokerWeight, nil)
	ledger.Resize(readings * limits.ReadingKind.Cost * 4 / 3)
	return ledger.Open(limits.ReadingKind)
}

func TestReadingsFollowTheMemory(t *testing.T) {
	table := readingTable{memory: roomFor(3)}
	for id := range int32(4) {
		table.put(&reading{key: Key{Group: "g", Topic: "t", QueueID: id}})
	}
	check.Equal(t, "size", table.size, 3)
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

func TestOneUserLeavesReadingsForOthers(t *testing.T) {
	s, _ := newService(t)
	s.readings.memory = roomFor(90)
	pullAll := func(group, user string) int {
		for id := range int32(200) {
			s.RecordPull(Key{Group: group, Topic: "t", QueueID: id}, Pulled{Next: 1, Owner: limits.Owner{User: user}})
		}
		return len(s.readings.of(group, "t"))
	}
	for id := range int32(90) { // An earlier master has saved these.
		s.restore(Key{Group: "a", Topic: "t", QueueID: id}, 0, 1)
	}
	check.Equal(t, "the readings of one user", pullAll("a", "ann"), 90)
	check.Equal(t, "in its next group", pullAll("b", "ann"), 0)
	check.Equal(t, "those of another", pullAll("c", "bob"), 18)
	s.readings.removeTopic("t")
	check.Equal(t, "owners", len(s.readings.held)+len(s.readings.accounts), 0)
}
