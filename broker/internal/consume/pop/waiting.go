package pop

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
)

// Waiting implements kind.Service.Waiting. A message is retried when its lease ends, and a consumer
// delays that retry by extending the lease. An ordered lease is left out, because its message is
// retried in its own queue, whose later messages retention deletes too.
func (s *Service) Waiting() (list []waiting.Queue) {
	s.State.mu.Lock()
	words := s.State.table.Unordered()
	s.State.mu.Unlock()
	slices.SortFunc(words, func(a, b lease.QueueWord) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.QueueID, b.QueueID), cmp.Compare(a.Index, b.Index))
	})
	for len(words) > 0 {
		first := words[0]
		var offsets lease.Bitmap
		for ; len(words) > 0 && words[0].Topic == first.Topic && words[0].QueueID == first.QueueID; words = words[1:] {
			if n := len(offsets); n > 0 && offsets[n-1].Index == words[0].Index { // It is another group's.
				offsets[n-1].Bits |= words[0].Bits
			} else {
				offsets = append(offsets, words[0].Word)
			}
		}
		if q := s.Queues.Get(first.Topic, first.QueueID); q != nil {
			list = append(list, waiting.Queue{Queue: q, Ranges: rangesOf(offsets), Leased: true})
		}
	}
	return list
}

func rangesOf(offsets lease.Bitmap) (ranges []waiting.Range) {
	for offset := range offsets.All() {
		if n := len(ranges); n > 0 && ranges[n-1].To == offset {
			ranges[n-1].To++
		} else {
			ranges = append(ranges, waiting.Range{From: offset, To: offset + 1})
		}
	}
	return ranges
}
