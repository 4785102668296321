package lease

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func offsetsOf(offsets ...int64) (b Bitmap) {
	for _, offset := range offsets {
		b = b.With(offset)
	}
	return b
}

// describe returns the offset and the deadline of each lease.
func describe(leases []Lease) string {
	var words []string
	for _, l := range leases {
		words = append(words, fmt.Sprint(l.Offset, "@", l.Deadline))
	}
	return strings.Join(words, " ")
}

func TestDeadlines(t *testing.T) {
	table := NewTable()
	check.Equal(t, "deadline and oldest of nothing", fmt.Sprint(table.NextDeadline() == Never, table.Oldest(plainKey)),
		"true -1")
	table.Apply(&Op{Kind: Take, Key: plainKey, Basis: 1, From: 999, To: 999})
	for i, deadline := range []int64{50, 10, 70, 30, 20, 60, 40} {
		table.Apply(&Op{Kind: Restore, Key: plainKey, Offsets: offsetsOf(int64(i)*64 + 70), Deadline: deadline})
	}
	for n := range 8 {
		now := int64(n) * 10
		check.Equal(t, "expired",
			fmt.Sprint(table.CountExpired(now), len(table.Expired(now, 9)), len(table.Expired(now+9, 3))),
			fmt.Sprint(n, n, min(n, 3)))
		table.Apply(&Op{Kind: Clock, Now: now, Wall: 1000 + now})
		check.Equal(t, "running", table.Running(), n < 7)
	}
	check.Equal(t, "deadline, its wall time, oldest",
		fmt.Sprint(table.NextDeadline(), table.WallTime(10), table.Oldest(plainKey)), "10 1010 70")
	check.Equal(t, "leases", describe(slices.Collect(table.Leases(plainKey))),
		"70@50 134@10 198@70 262@30 326@20 390@60 454@40")
	table.Apply(&Op{Kind: Export, Basis: 7})
	table.Apply(&Op{Kind: Clear})
	check.Equal(t, "leases, queues, export", fmt.Sprint(table.Len(), len(table.Keys()), table.ExportedAt()), "0 0 7")
}

func TestExtensions(t *testing.T) {
	for _, take := range []Kind{Take, TakeOrdered} {
		table := NewTable()
		takeNext(table, take, plainKey, 1)
		for _, c := range []struct {
			kind              Kind
			popTime, deadline int64
			want              string
		}{
			{Suspend, 1, 9, "9 true"}, {Postpone, 1, 8, "9 true"}, {Postpone, 1, 10, "10 true"},
			{Extend, 2, 5, "10 true"}, {Extend, 1, 5, "5 false"},
		} {
			table.Apply(&Op{Kind: c.kind, Key: plainKey, Offsets: offsetsOf(0), PopTime: c.popTime,
				Deadline: c.deadline})
			l, _ := table.Find(plainKey, 0, 1)
			check.Equal(t, fmt.Sprint("after ", c), fmt.Sprint(l.Deadline, l.Suspended), c.want)
		}
	}
}

func TestOrderedLeases(t *testing.T) {
	table := NewTable()
	for range 2 { // An import may be repeated.
		for _, offset := range []int64{3, 4} {
			table.Apply(&Op{
				Kind: RestoreOrdered, Key: orderedKey, Offsets: offsetsOf(offset), To: 5, PopTime: 1,
				Deadline: 10 * offset,
				Attempt:  "a", Redeliveries: 2,
			})
		}
	}
	check.Equal(t, "leases", describe(slices.Collect(table.Leases(orderedKey))), "3@30 4@40")
	check.Equal(t, "lingering", fmt.Sprint(table.Lingering()), fmt.Sprint([]Key{orderedKey}))
	check.Equal(t, "statuses",
		fmt.Sprint(table.Status(orderedKey, 5, 1), table.Status(orderedKey, 5, 2), table.Status(orderedKey, 2, 1)),
		fmt.Sprint(OutsideBatch, Stale, Stale))
	for now, running := range map[int64]bool{39: true, 40: false} {
		table.Apply(&Op{Kind: Clock, Now: now})
		check.Equal(t, "running", table.Running(), running)
	}
	again := func(attempt string, now, to int64) bool {
		return table.Apply(&Op{
			Kind: TakeOrdered, Key: orderedKey, Basis: 1, From: 5, To: to, Offsets: offsetsOf(3, 4), Attempt: attempt,
			Now: now, PopTime: now, Deadline: 40,
		})
	}
	redeliveries := func() int64 { return NewPlanner(table).Redeliveries(orderedKey)[0].Redeliveries }
	check.Equal(t, "takes while blocked", fmt.Sprint(again("b", 39, 5), again("a", 39, 6), again("a", 39, 5)),
		"false false true")
	check.Equal(t, "redeliveries of the same attempt", redeliveries(), 2)
	check.Equal(t, "take at the deadline", again("b", 40, 5), true)
	check.Equal(t, "redeliveries", redeliveries(), 3)
	table.Apply(&Op{Kind: Suspend, Key: orderedKey, Offsets: offsetsOf(3), PopTime: 40})
	again("c", 41, 5)
	check.Equal(t, "redeliveries after a suspension", redeliveries(), 3)

	table.Apply(&Op{Kind: Ack, Key: orderedKey, Offsets: offsetsOf(3), PopTime: 1})
	check.Equal(t, "progress after the ack of an earlier delivery", table.Progress(orderedKey),
		Progress{Cursor: 5, Committed: 4, InFlight: 2, Since: Never, Ordered: true, Attempt: "c"})
	table.Apply(&Op{Kind: Take, Key: orderedKey, Basis: 1, From: 5, To: 5})
	check.Equal(t, "leases after a plain pop", describe(table.Expired(40, 9)), "4@40")
}

func TestDeletionsAndResetsVoidEarlierTakes(t *testing.T) {
	for name, c := range map[string]struct {
		apply  func(*Table)
		leases int64
	}{
		"group": {func(t *Table) { t.DeleteGroup(9, plainKey.Group) }, 1},
		"topic": {func(t *Table) { t.DeleteTopic(9, retryKey.Topic) }, 3},
		"reset": {func(t *Table) { t.Reset(9, plainKey, 1) }, 1},
	} {
		table := NewTable()
		takeNext(table, Take, plainKey, 2)
		takeNext(table, TakeOrdered, orderedKey, 1)
		c.apply(table)
		check.Equal(t, "leases after the "+name, table.Len(), c.leases)
		check.Equal(t, "takes", fmt.Sprint(table.Apply(&Op{Kind: Take, Key: retryKey, Basis: 9}),
			table.Apply(&Op{Kind: Take, Key: retryKey, Basis: 10})), "false true")
	}
}

func TestRetryQueuesLingerWhileTheyAreLinkedOrHaveCancelledCopies(t *testing.T) {
	table := NewTable()
	expireNext(table, plainKey, retryKey, 0, 1)
	for _, cancelled := range []int{0, 1} {
		check.Equal(t, "lingering", fmt.Sprint(table.Lingering()), fmt.Sprint([]Key{retryKey}))
		check.Equal(t, "cancelled", table.Progress(retryKey).Cancelled, cancelled)
		table.Apply(&Op{Kind: Ack, Key: plainKey, Offsets: offsetsOf(0), PopTime: 1})
	}
	takeNext(table, Take, retryKey, 1)
	check.Equal(t, "lingering and leases", fmt.Sprint(len(table.Lingering()), table.Len()), "0 0")
}

func TestPlannerCountsItsClaims(t *testing.T) {
	p := NewPlanner(leasedTable(2, 2))
	first := Op{Kind: Take, Key: plainKey, From: 2, To: 5, Offsets: offsetsOf(2, 4)}
	second := Op{Kind: Take, Key: plainKey, From: 5, To: 6, Offsets: offsetsOf(5), Attempt: "a"}
	claim := p.Claim(&first)
	p.Claim(&second)
	check.Equal(t, "position", p.Position(plainKey, true, "a"),
		Position{Next: 6, InFlight: 5, Repeated: true, BlockedUntil: Never})
	p.Resolve(first.ID, true)
	check.Equal(t, "granted, chained, pending", fmt.Sprint(claim.Granted, first.Chained, second.Chained, p.Pending()),
		"true false true 1")
	check.Equal(t, "position", p.Position(plainKey, false, ""), Position{Next: 6, InFlight: 3})
	p.Resolve(second.ID, false)
	check.Equal(t, "position", p.Position(plainKey, false, ""), Position{Next: 2, InFlight: 2})
}

func TestOperationsAndSnapshotsAreCheckedWhenRead(t *testing.T) {
	one := offsetsOf(65)
	for want, op := range map[string]Op{
		"010204": {Kind: Clock, Now: 1, Wall: 2},
		"02020406080a010c010202": {
			Kind: Take, ID: 1, Basis: 2, From: 3, To: 4, Deadline: 5, Chained: true, PopTime: 6, Offsets: one,
		},
		"030000000000020001610000": {Kind: TakeOrdered, Now: 1, Attempt: "a"},
		"0402010202":               {Kind: Ack, PopTime: 1, Offsets: one},
		"05010000":                 {Kind: Extend, Deadline: AckedEarly},
		"08":                       {Kind: Clear},
		"0a020406016100010202": {
			Kind: RestoreOrdered, To: 1, Deadline: 2, Redeliveries: 3, Attempt: "a", Offsets: one,
		},
		"0b02":       {Kind: Export, Basis: 1},
		"0e02010202": {Kind: Remember, PopTime: 1, Offsets: one},
	} {
		data, got := op.Append(nil), Op{}
		check.Equal(t, "encoding", fmt.Sprintf("%x", data), want)
		check.NoError(t, got.Decode(Key{}, data))
		check.Equal(t, "decoded", fmt.Sprint(got), fmt.Sprint(op))
		for _, bad := range [][]byte{data[:len(data)-1], append(data, 0)} {
			check.Equal(t, fmt.Sprintf("%x is refused", bad), got.Decode(Key{}, bad) != nil, true)
		}
	}
	for _, bad := range [][]byte{{0, 0, 0}, {byte(Remember) + 1, 0, 0}, {byte(Ack), 0, 1, 0, 0}} {
		check.Equal(t, fmt.Sprintf("%x is refused", bad), new(Op).Decode(Key{}, bad) != nil, true)
	}

	// snapshot has queues with the given blocks. A block has its index, and grants of four bytes.
	snapshot := func(queues ...[]byte) []byte {
		data := []byte{1, 0, 0, 0, 0, byte(len(queues))}
		for _, blocks := range queues {
			data = append(append(data, 1, 'G', 1, 'T', 0, 0, 0, 0, 0, 0, 0, 0, 0), blocks...)
		}
		return data
	}
	table := NewTable()
	check.Equal(t, "size of a new table", len(table.Encode(nil)), 0)
	check.NoError(t, table.Decode(snapshot([]byte{1, 0, 2, 1, 0, 0, 0, 2, 0, 0, 0})))
	for name, bad := range map[string][]byte{
		"version": {3, 0, 0, 0, 0, 0}, "repeated queue": snapshot([]byte{0}, []byte{0}),
		"empty block":    snapshot([]byte{1, 0, 0}),
		"overlap":        snapshot([]byte{1, 0, 2, 1, 0, 0, 0, 3, 0, 0, 0}),
		"repeated block": snapshot([]byte{2, 0, 1, 1, 0, 0, 0, 0, 1, 2, 0, 0, 0}),
	} {
		check.Equal(t, name+" is refused, and the leases stay", fmt.Sprint(table.Decode(bad) != nil, table.Len()),
			"true 2")
	}
	for _, op := range []Op{{Kind: Clock, Wall: 1}, {Kind: Export, Basis: 1}} {
		table := NewTable()
		table.Apply(&op)
		check.Equal(t, "size of a table without queues", len(table.Encode(nil)), 6)
	}
}
