package heap

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

type item struct{ key, index int }

func newHeap() Heap[*item] {
	return New(func(a, b *item) bool { return a.key < b.key }, func(it *item, i int) { it.index = i })
}

func TestOrderAndIndexesHoldAfterEachChange(t *testing.T) {
	h, random := newHeap(), rand.New(rand.NewPCG(1, 2))
	var items []*item
	for range 2000 {
		switch i, action := random.IntN(len(items)+1), random.IntN(3); {
		case action == 0 || i == len(items):
			items = append(items, &item{key: random.IntN(50)})
			h.Push(items[len(items)-1])
		case action == 1:
			items[i].key = random.IntN(50)
			h.Fix(items[i].index)
		default:
			h.Remove(items[i].index)
			h.Remove(items[i].index) // This has no effect.
			items = slices.Delete(items, i, i+1)
		}
		check.Equal(t, "length", h.Len(), len(items))
		for _, it := range items {
			if h.Items[it.index] != it || it.key < h.Items[(it.index-1)/2].key {
				t.Fatalf("%+v is out of place", it)
			}
		}
	}
}

func TestEmptyHeapKeepsOnlyASmallArray(t *testing.T) {
	for n, kept := range map[int]bool{1: true, maxIdleItems + 1: false} {
		h := newHeap()
		for range n {
			h.Push(new(item))
		}
		for range n {
			h.Remove(0)
		}
		check.Equal(t, "kept", cap(h.Items) > 0, kept)
	}
}
