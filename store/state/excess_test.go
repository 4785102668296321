package state

import (
	"strings"
	"testing"

	expect "github.com/castor-mq/castor/internal/testkit/check"
)

func TestExcessBytesFollowTheLongRows(t *testing.T) {
	tables := NewTables()
	end := int64(0)
	apply := func(c Change) int64 {
		end++
		expect.NoError(t, tables.Apply(Append(nil, c), end, 0))
		return tables.ExcessBytes()
	}
	long := strings.Repeat("x", 356)
	expect.Equal(t, "an ordinary offset", apply(OffsetPut("G", "T", 0, 1)), 0)
	expect.Equal(t, "a note of a queue", apply(NotePut("T", "G", "pulled7", long)), 0)
	expect.Equal(t, "a long group", apply(OffsetPut(long[1:], "T", 0, 1)), 400)
	filter := func(text string) Change { return FilterPut(&Filter{Topic: "T", ConsumerGroup: "G", Expression: text}) }
	expect.Equal(t, "a long filter", apply(filter(long[2:])), 800)
	expect.Equal(t, "a short one", apply(filter("a = 1")), 400)
	expect.Equal(t, "a long lock", apply(Change{Kind: KindLockPut, Group: "G", Topic: "U", ClientID: long[2:]}), 800)
	expect.Equal(t, "a deleted topic", apply(TopicDelete("T")), 400)

	copied := NewTables()
	copied.become(tables, meta{})
	expect.Equal(t, "a snapshot", copied.ExcessBytes(), 400)
}
