package keywalk

import (
	"slices"
	"testing"
)

func TestHitsStopAtTheLimitOrWhenTheCallerDeclines(t *testing.T) {
	steps := []Step{{Phy: 9}, {Phy: 8, Hit: true}, {Phy: 7}, {Phy: 6, Hit: true}, {Phy: 5, Hit: true}}
	for _, c := range []struct {
		limit int
		last  int64
		want  []int64
	}{{0, 0, nil}, {2, 0, []int64{8, 6}}, {9, 0, []int64{8, 6, 5}}, {9, 8, []int64{8}}} {
		var got []int64
		visit := Hits(c.limit, func(phy int64) bool {
			got = append(got, phy)
			return phy != c.last
		})
		for _, s := range steps {
			if !visit(s) {
				break
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
