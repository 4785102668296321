package codec

import (
	"errors"
	"math"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

var errTest = errors.New("malformed")

func TestLimits(t *testing.T) {
	upTo3 := func(r *Reader) int64 { return r.UpTo(3) }
	count := func(r *Reader) int64 { return int64(r.Count()) }
	text := func(r *Reader) int64 { return int64(len(r.Text())) }
	for name, c := range map[string]struct {
		data []byte
		read func(*Reader) int64
		want int64 // -1 stands for an error.
	}{
		"no number":         {nil, (*Reader).Int, -1},
		"half a number":     {[]byte{0x80}, (*Reader).Int, -1},
		"zero":              {AppendInts(nil, 0), upTo3, 0},
		"the limit":         {AppendInts(nil, 3), upTo3, 3},
		"above the limit":   {AppendInts(nil, 4), upTo3, -1},
		"negative":          {AppendInts(nil, -1), upTo3, -1},
		"no elements":       {AppendInts(nil, 0), count, 0},
		"all elements":      {AppendInts(nil, 2, 0, 0), count, 2},
		"too many elements": {AppendInts(nil, 3, 0, 0), count, -1},
		"a negative count":  {AppendInts(nil, -1, 0), count, -1},
		"a text":            {AppendString(nil, "ab"), text, 2},
		"a cut text":        {AppendString(nil, "ab")[:2], text, -1},
		"a negative length": {AppendInts(nil, -1, 0), text, -1},
	} {
		r := NewReader(c.data, errTest)
		check.Equal(t, name, c.read(&r), max(c.want, 0))
		check.Equal(t, name+" fails", errors.Is(r.Err(), errTest), c.want < 0)
		check.Equal(t, name+" leaves bytes", r.Len() > 0, name == "all elements")
		check.Equal(t, name+" finishes", r.Finish() == nil, c.want >= 0 && name != "all elements")
	}
}

func FuzzRoundTrip(f *testing.F) {
	f.Add(int64(math.MinInt64), "text", []byte{0xff})
	f.Add(int64(math.MaxInt64), "", []byte{})
	f.Fuzz(func(t *testing.T, n int64, s string, rest []byte) {
		r := NewReader(append(AppendString(AppendInts(nil, n), s), rest...), errTest)
		check.Equal(t, "number", r.Int(), n)
		check.Equal(t, "text", r.Text(), s)
		check.Equal(t, "the rest", r.Len(), len(rest))
		for r.Len() > 0 {
			r.Text()
		}
		first := r.Err()
		if r.Int(); first != nil && !errors.Is(r.Err(), first) {
			t.Errorf("%v has replaced %v", r.Err(), first)
		}
	})
}
