package owed

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/pins"
)

func TestOnlyLargeBacklogsOfAShortDiskAreRefused(t *testing.T) {
	queues := []size{{"A", "slow", 100}, {"Quiet", "q", 5}, {"A", "dead", 300}, {"B", "b", 200}, {"%RETRY%b", "b", 195}}
	for _, tt := range []struct {
		pinned, capacity int64
		isShort          bool
		want             string
	}{
		{0, 1200, true, "{1 A dead map[]}"},
		{0, 600, false, "{2 A dead map[]}"},
		{0, 600, true, "{2 A dead map[A:dead B:b]}"},
		{500, 1200, true, "{2 A dead map[A:dead B:b]}"},
	} {
		check.Equal(t, fmt.Sprint(tt), fmt.Sprint(judge(queues, tt.pinned, tt.capacity, 10, tt.isShort)), tt.want)
	}
}

func TestBacklogIsBlamedOnlyIfGivingItUpMakesRoom(t *testing.T) {
	const segment = 100
	for _, tt := range []struct {
		bytes, pinned, capacity int64
		want                    string
	}{
		{50, 0, 30, "{0.25 A g map[]}"},
		{50, 900, 1200, "{0.25 A g map[]}"},
		{400, 0, 30, "{2 A g map[A:g]}"},
		{400, 0, 0, "{0   map[]}"},
	} {
		r := judge([]size{{"A", "g", tt.bytes}}, tt.pinned, tt.capacity, segment, true)
		check.Equal(t, fmt.Sprint(tt), fmt.Sprint(r), tt.want)
	}
}

func TestWhenCopiesAreWorthMaking(t *testing.T) {
	const segment, end = 10, 1000
	short := []pins.Room{{Capacity: 5000}, {Capacity: 1000, Short: 30}}
	for _, tt := range []struct {
		name         string
		spare, bytes int64
		want         bool
	}{
		{"a replica can delete nothing", 0, 700, true},
		{"its log is mostly owed", 0, 800, false},
		{"many copies ahead of need", 10, 700, false},
		{"few copies ahead of need", 10, 5, true},
		{"it has all that it asks for", 30, 5, false},
	} {
		check.Equal(t, tt.name, isWorthCopying(short, tt.spare, end, segment, tt.bytes), tt.want)
	}
}
