package quota

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func set(t *testing.T, table *Table, subject, kind string, limit int64) {
	t.Helper()
	check.NoError(t, table.Set(adminext.Quota{Subject: subject, Limits: map[string]int64{kind: limit}}))
}

func TestARateIsKeptForAnySizeOfRequest(t *testing.T) {
	for _, c := range []struct{ limit, size int64 }{{10, 1}, {1000, 1}, {1000, 32}, {1 << 30, 1 << 20}} {
		r, total, start := rate{}, int64(0), time.Hour
		for at := start; at < start+100*time.Second; at = max(at, r.paidUntil) {
			r.charge(at, c.size, c.limit)
			total += c.size
		}
		if ratio := float64(total) / float64(100*c.limit); math.Abs(ratio-1) > 0.003 {
			t.Errorf("%+v: %v of the rate", c, ratio)
		}
		if ratio := r.average(start+100*time.Second) / float64(c.limit); math.Abs(ratio-1) > 0.03 {
			t.Errorf("%+v: %v of the rate is reported", c, ratio)
		}
		check.Equal(t, "the rate after a pause", r.average(start+111*time.Second), 0)
	}
}

func TestTheTightestSubjectDecides(t *testing.T) {
	var table Table
	set(t, &table, "User:u", "messagesOut", 1000)
	set(t, &table, "Group:g", "bytesOut", 10_000)
	set(t, &table, "Topic:t", "messagesIn", 1)
	m := table.Out("u", "t", "g")
	check.Equal(t, "the first read", m.MaxMessages(32), 1)
	check.Equal(t, "the first debt", m.Charge(10_000, 1_000_000).Wait, 0)
	check.Equal(t, "a later read", m.MaxMessages(32), 10)
	if debt := m.Debt(); debt.Wait < 50*time.Second || debt.subject.name != "Group:g" {
		t.Errorf("%v for %s", debt.Wait, debt.subject.name)
	}
	other := table.Out("", "t", "other")
	check.Equal(t, "another consumer", fmt.Sprint(other.Debt().Wait, other.MaxMessages(32)), "0s 32")
	check.Equal(t, "allocations", testing.AllocsPerRun(10, func() { m := table.In("u", "t"); m.Charge(1, 1) }), 0)
}

func TestReadOfALiteTopicIsChargedToItsParent(t *testing.T) {
	var table Table
	set(t, &table, "Topic:t", "messagesOut", 1)
	lite, parent := table.Out("", rocketmq.LiteQueue("t", "a"), "g"), table.Out("", "t", "g")
	lite.Charge(1000, 0)
	check.Equal(t, "the parent has a debt", parent.Debt().Wait > 0, true)
}

func FuzzSet(f *testing.F) {
	f.Add("User:a", "timers", int64(3))
	f.Add("group:a:b", "bytesOut", int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, subject, kind string, limit int64) {
		var table, again Table
		if table.Set(adminext.Quota{Subject: subject, Limits: map[string]int64{kind: limit}}) != nil {
			limit = 0
		}
		for _, q := range table.All() {
			check.NoError(t, again.Set(q))
		}
		check.Equal(t, "subjects", again.Len(), int(min(limit, 1)))
		check.Equal(t, "copy", fmt.Sprint(again.All()), fmt.Sprint(table.All()))
	})
}
