package console

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/content"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func spanOf(id int32, begin, end int64) adminclient.Span {
	return adminclient.Span{Queue: adminclient.Broker{Name: "b"}.Queue("T", id), Begin: begin, End: end}
}

// Queues have holes, as after compaction, and many messages share a millisecond.
func TestPagesOfAScanHaveEveryMatchOnceAndNewestFirst(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		queues, ends, matches := make([][]scanned, 1+random.IntN(80)), map[int]int64{}, 0
		for n := range 3000 {
			id := random.IntN(1 + random.IntN(len(queues)))
			ends[id] += 1 + int64(random.IntN(20)/19*random.IntN(900))
			m := scanned{offset: ends[id] - 1, storedMs: int64(n / 70), bytes: random.IntN(1 << (seed + 1))}
			m.tally.Examined = 1
			if random.IntN(1+int(seed*seed)) == 0 {
				m.row, matches = []any{m.storedMs, n}, matches+1
			}
			queues[id] = append(queues[id], m)
		}
		var spans []adminclient.Span
		for id, end := range ends {
			spans = append(spans, spanOf(int32(id), 0, end))
		}
		seen, lastMs, examined := map[any]bool{}, int64(1<<62), int64(0)
		for len(spans) > 0 {
			result := scanNewest(t.Context(), spans, pageSize, func(s adminclient.Span) ([]scanned, error) {
				return slices.DeleteFunc(slices.Clone(queues[s.Queue.QueueID]), func(m scanned) bool {
					return m.offset < s.Begin || m.offset >= s.End
				}), nil
			})
			for _, row := range result.rows {
				if seen[row[1]] || row[0].(int64) > lastMs {
					t.Fatalf("seed %d: %v is repeated, or follows the time %d", seed, row, lastMs)
				}
				seen[row[1]], lastMs = true, row[0].(int64)
			}
			spans, examined = result.rest, examined+result.tally.Examined
		}
		check.Equal(t, "matches", len(seen), matches)
		check.Equal(t, "examined", examined, 3000)
	}
}

func TestAScanStopsAtItsBudgetAndKeepsWhatItCouldNotRead(t *testing.T) {
	for size, most := range map[int]int64{1: maxScanMessages + 2*maxBatch, 4 << 20: 24} {
		spans := []adminclient.Span{spanOf(0, 0, 1e9), spanOf(1, 3, 7)}
		result := scanNewest(t.Context(), spans, pageSize, func(s adminclient.Span) (list []scanned, _ error) {
			if s.Queue.QueueID == 1 {
				return nil, errors.New("down")
			}
			for offset := s.Begin; offset < s.End; offset++ {
				one := content.Tally{Examined: 1}
				list = append(list, scanned{offset: offset, storedMs: offset, bytes: size, tally: one})
			}
			return list, nil
		})
		if result.tally.Examined == 0 || result.tally.Examined > most || result.err == nil {
			t.Errorf("with bodies of %d bytes: examined %d, error %v", size, result.tally.Examined, result.err)
		}
		want := []adminclient.Span{spanOf(0, 0, 1e9-result.tally.Examined), spans[1]}
		check.Equal(t, "the rest", slices.Equal(result.rest, want), true)
	}
}

func FuzzCursor(f *testing.F) {
	f.Add(cursor{{"a /%20", 0}: 17, {"a /%20", 3}: 2, {"b", 1}: 0}.String())
	f.Add("-")
	f.Add("a/-1.5")
	f.Fuzz(func(t *testing.T, text string) {
		if c, ok := parseCursor(text); ok {
			if again, _ := parseCursor(c.String()); !maps.Equal(c, again) {
				t.Errorf("%q is %v, and then %v", text, c, again)
			}
		}
	})
}
