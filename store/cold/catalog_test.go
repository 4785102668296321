package cold

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestParseKey(t *testing.T) {
	for key, want := range map[string]bool{
		"c/g/00000000000000000007-x": true, "c/00000000000000000007-x": false, "c/g/00000000000000000007": false,
		"c/g/0000000000000000007-x": false, "c/g/0000000000000000000x-x": false,
	} {
		base, ok := ParseKey(key)
		check.Equal(t, key, ok && base == 7, want)
		check.Equal(t, key, ok, want)
	}
}

func TestEstimateTime(t *testing.T) {
	s := Segment{Base: 100, End: 500, MinTimeMs: 1000, MaxTimeMs: 1800}
	check.Equal(t, "times", fmt.Sprint(s.EstimateTime(0), s.EstimateTime(200), s.EstimateTime(500)), "1000 1200 1800")
}

func TestRetentionOperations(t *testing.T) {
	c := sampleCatalog()
	for i, step := range []struct {
		op   Op
		want Retention
	}{
		{Op{OpSetHours, Segment{Base: 5}}, Retention{5, 1, false}},
		{Op{OpRaiseHours, Segment{Base: 9}}, Retention{9, 1, false}},
		{Op{Kind: OpRaiseHours}, Retention{-1, 1, false}},
		{Op{OpSetDeleteAll, Segment{Base: 1}}, Retention{-1, 1, true}},
		{Op{Kind: OpRetire}, Retention{-1, 1, true}},
		{Op{Kind: OpBegin}, Retention{-1, 1, false}},
	} {
		c = check.Must(DecodeCatalog(c.Apply(step.op, int64(i+1)).Encode(nil)))
		check.Equal(t, fmt.Sprint("retention after step ", i), c.Retention, step.want)
	}
}

func TestReplacementNeedsTheSameRange(t *testing.T) {
	for _, s := range []Segment{{Key: "x", Base: 11, End: 20}, {Key: "x", Base: 10, End: 21}} {
		check.Equal(t, "key", sampleCatalog().Apply(Op{OpReplace, s}, 1).Segments[0].Key, "a")
	}
}

func TestDeletionsGoWithTheirSegments(t *testing.T) {
	for at, kept := range map[int64]int{9: 0, 10: 1} {
		check.Equal(t, "deletions",
			len(sampleCatalog().Apply(Op{OpDeleteTopic, Segment{Key: "T", Base: at}}, 1).Deletions), kept)
	}
}

func TestMalformedOperationsAndCatalogsAreRefused(t *testing.T) {
	for op, valid := range map[*Op]bool{
		{Kind: 0}: false, {Kind: OpBegin}: true, {Kind: opEnd}: false,
		{OpAdd, Segment{Key: "a", Base: 1, End: 3, RecordBytes: 2}}:            true,
		{OpAdd, Segment{Key: "a", Base: 1, End: 3, RecordBytes: 3}}:            false,
		{OpAdd, Segment{Base: 1, End: 3}}:                                      false,
		{OpReplace, Segment{Key: "a", Base: 3, End: 3}}:                        false,
		{OpAdd, Segment{Key: "a", Base: 1, End: 3, Holes: []Hole{{2, 4}}}}:     false,
		{OpAdd, Segment{Key: "a", Base: 1, End: 3, Holes: []Hole{{4, 4}}}}:     false,
		{OpPlan, Segment{Key: "a", Base: 1, End: 3, Holes: []Hole{{1, 2}}}}:    false,
		{OpReplace, Segment{Key: "a", Base: 1, End: 3, Holes: []Hole{{1, 3}}}}: true,
	} {
		_, err := DecodeOp(op.Encode())
		check.Equal(t, fmt.Sprintf("%+v is valid", op), err == nil, valid)
	}
	a, b := Segment{Key: "a", Base: 10, End: 20}, Segment{Key: "b", Base: 19, End: 30}
	for _, c := range []*Catalog{
		{Version: -1}, {Version: 1, Start: 11, End: 20, Segments: []Segment{a}},
		{Version: 1, End: 19, Segments: []Segment{a}}, {Version: 1, End: 30, Segments: []Segment{a, b}},
	} {
		_, err := DecodeCatalog(c.Encode(nil))
		expectIs(t, err, ErrCorrupt)
	}
	check.Equal(t, "size of an unused catalog", len(check.Must(DecodeCatalog(nil)).Encode(nil)), 0)
}
