package lmq

import (
	"iter"
	"math/bits"
)

// slot is an index into a pool. It has a meaning only in this process.
type slot uint32

// none is the slot that no element has.
const none slot = 0

const pageSize = 1024

// pool holds elements that never move, and grows without copying them.
type pool[T any] struct {
	pages []*[pageSize]T
	end   slot // the highest slot ever given out
	free  []slot
}

func (p *pool[T]) at(s slot) *T { return &p.pages[s/pageSize][s%pageSize] }

// take returns the slot of a zero element.
func (p *pool[T]) take() slot {
	if n := len(p.free); n > 0 {
		s := p.free[n-1]
		p.free = p.free[:n-1]
		return s
	}
	p.end++
	if int(p.end/pageSize) == len(p.pages) {
		p.pages = append(p.pages, new([pageSize]T))
	}
	return p.end
}

func (p *pool[T]) release(s slot) {
	*p.at(s) = *new(T)
	p.free = append(p.free, s)
}

func (p *pool[T]) len() int { return int(p.end) - len(p.free) }

// slotSet is a bitmap of slots.
type slotSet []uint64

// add reports whether the slot is new to the set.
func (b *slotSet) add(s slot) bool {
	for int(s/64) >= len(*b) {
		*b = append(*b, 0)
	}
	was := (*b)[s/64]
	(*b)[s/64] |= 1 << (s % 64)
	return was != (*b)[s/64]
}

func (b slotSet) remove(s slot) {
	if int(s/64) < len(b) {
		b[s/64] &^= 1 << (s % 64)
	}
}

func (b *slotSet) addAll(other slotSet) {
	for len(*b) < len(other) {
		*b = append(*b, 0)
	}
	for i, word := range other {
		(*b)[i] |= word
	}
}

func (b slotSet) all() iter.Seq[slot] {
	return func(yield func(slot) bool) {
		for i, word := range b {
			for ; word != 0; word &= word - 1 {
				if !yield(slot(i*64 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}
