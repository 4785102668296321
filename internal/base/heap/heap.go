// Package heap provides a binary min-heap whose items can be changed and removed in place. Unlike
// container/heap it passes no item as an interface, so only its growth allocates.
package heap

// maxIdleItems is the largest capacity that an empty heap keeps.
const maxIdleItems = 1024

// Heap is a priority queue. It is not safe for concurrent use.
type Heap[T any] struct {
	// Items must not be modified by the caller. Items[0] is a least item.
	// Invariant: !less(Items[i], Items[(i-1)/2]).
	Items []T

	less  func(a, b T) bool
	moved func(item T, index int)
}

// New returns an empty heap. It calls moved with each new index of an item in Items, and with -1
// when the item is removed.
func New[T any](less func(a, b T) bool, moved func(item T, index int)) Heap[T] {
	return Heap[T]{less: less, moved: moved}
}

// Len returns the number of items.
func (h *Heap[T]) Len() int { return len(h.Items) }

// Push adds an item.
func (h *Heap[T]) Push(item T) {
	h.Items = append(h.Items, item)
	h.Fix(h.Len() - 1)
}

// Remove removes the item at an index. It does nothing for -1, the index of a removed item.
func (h *Heap[T]) Remove(i int) {
	if i < 0 {
		return
	}
	h.moved(h.Items[i], -1)
	last := h.Len() - 1
	h.Items[i] = h.Items[last]
	clear(h.Items[last:])
	h.Items = h.Items[:last]
	if i < last {
		h.Fix(i)
	} else if last == 0 && cap(h.Items) > maxIdleItems {
		h.Items = nil
	}
}

// Fix restores the order after the item at an index has changed.
func (h *Heap[T]) Fix(i int) {
	items := h.Items
	item := items[i]
	for parent := (i - 1) / 2; i > 0 && h.less(item, items[parent]); parent = (i - 1) / 2 {
		h.put(items[parent], i)
		i = parent
	}
	for child := 2*i + 1; child < len(items); child = 2*i + 1 {
		if child+1 < len(items) && h.less(items[child+1], items[child]) {
			child++
		}
		if !h.less(items[child], item) {
			break
		}
		h.put(items[child], i)
		i = child
	}
	h.put(item, i)
}

func (h *Heap[T]) put(item T, i int) {
	h.Items[i] = item
	h.moved(item, i)
}
