package position

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func rangeOf(r Reading) string { return fmt.Sprint(r.First, r.End, r.Next) }

func TestServe(t *testing.T) {
	from4To6 := Reading{First: 4, End: 6, Next: 6}
	for name, c := range map[string]struct {
		before     Reading
		answer     Answer
		want       string
		jumpedFrom Optional
	}{
		"the first pull":        {Unread, Answer{Offset: 3, Next: 5, Min: 1}, "1 5 5", Optional{}},
		"the next":              {from4To6, Answer{Offset: 6, Next: 8}, "4 8 8", Optional{}},
		"a repetition":          {from4To6, Answer{Offset: 4, Next: 5}, "4 6 5", Optional{}},
		"just before the range": {from4To6, Answer{Offset: 2, Next: 4}, "2 6 4", Optional{}},
		"far before it":         {from4To6, Answer{Offset: 1, Next: 3}, "4 6 3", Optional{}},
		"a jump":                {from4To6, Answer{Offset: 7, Next: 9, Min: 6}, "4 9 9", some(6)},
		"after an expiry":       {from4To6, Answer{Offset: 8, Next: 9, Min: 7}, "7 9 9", some(6)},
		"an expired offset":     {from4To6, Answer{Offset: 5, Next: 7, Min: 7}, "4 5 7", Optional{}},
		"before an expired one": {from4To6, Answer{Offset: 3, Next: 7, Min: 7}, "3 3 7", Optional{}},
		"a move":                {from4To6, Answer{Offset: 9, Next: 1, Moved: true}, "1 1 1", Optional{}},
	} {
		r := c.before
		check.Equal(t, name+": left out", r.Serve(c.answer), c.jumpedFrom)
		check.Equal(t, name, rangeOf(r), c.want)
	}
}

func TestExplains(t *testing.T) {
	r := at(4).served(5, 7).served(3, 6).served(4, 6).Reading
	for to, want := range map[int64]bool{2: false, 3: true, 4: true, 6: true, 7: false} {
		check.Equal(t, fmt.Sprint("a commit of ", to), r.Explains(4, to), want)
	}
	check.Equal(t, "delivered", r.Delivered(), 6)
	r.Serve(Answer{Offset: 3, Next: 4, Moved: true})
	check.Equal(t, "after a move", r.Explains(4, 3), false)
	check.Equal(t, "an unchanged offset without pulls", Unread.Explains(4, 4), true)
	check.Equal(t, "delivered without pulls", Unread.Delivered(), 0)
}

func TestReportOfAFollower(t *testing.T) {
	resetting, _ := reset(2, 8)
	withGap := at(1).served(1, 2).expiredBelow(5).served(2, 5)
	for name, c := range map[string]struct {
		m          *Machine
		first, end int64
		want       string
	}{
		"the first":             {at(0), 2, 5, "2 5 5"},
		"an empty one":          {at(0), 0, 0, "0 0 0"},
		"up to the end":         {at(0).served(0, 3), 3, 10, "0 10 10"},
		"after a gap":           {at(0).served(0, 3), 4, 6, "4 6 6"},
		"an older one":          {at(0).served(0, 6).served(1, 2), 2, 6, "0 6 2"},
		"after missed messages": {withGap, 5, 7, "0 2 5"},
		"beyond the queue":      {at(0), 2, 11, "ignore"},
		"backwards":             {at(0), 5, 2, "ignore"},
		"negative":              {at(0), -1, 2, "ignore"},
		"of surviving messages": {at(0).doubting(DoubtAfter(4)), 0, 4, "0 4 4"},
		"of the lost log":       {at(0).doubting(DoubtAfter(4)), 0, 5, "ignore"},
		"from before a reset":   {resetting, 2, 5, "ignore"},
	} {
		got := describe(c.m.Report(c.first, c.end, Optional{}))
		if got == "" {
			got = rangeOf(c.m.Reading)
		}
		check.Equal(t, name, got, c.want)
	}
}
