package pass

import (
	"slices"
	"time"
)

const (
	// quietTime outlasts the longest pause between two registrations of an Apache broker, which is a minute.
	quietTime = 90 * time.Second
	// retireTime is how long a key that one broker has replaced stays valid after another has last used it.
	retireTime = 10 * time.Minute
)

// roll holds what a name server or controller knows of its members. It does no I/O.
type roll struct {
	closed bool
	keys   []heardKey // The one that was last heard comes first.
	// neededOpen is when a broker was last heard that needs the server open. It is zero if there was none.
	neededOpen time.Time
}

type heardKey struct {
	key   string
	heard time.Time
}

func (r *roll) knows(p Pass) bool {
	return slices.ContainsFunc(r.keys, func(k heardKey) bool { return p.Has(k.key) })
}

// hear takes note of the pass of a member, or of anybody while the server is open.
func (r *roll) hear(p Pass, now time.Time) {
	if p.Key != "" {
		r.put(p.Key, now)
		r.keys = slices.DeleteFunc(r.keys, func(k heardKey) bool {
			return slices.Contains(p.Former, k.key) && now.Sub(k.heard) > retireTime
		})
	}
	// A controller teaches a key, but does not renew it. Two of them would otherwise keep it for ever.
	if len(p.Learned) > 0 && !r.knows(Pass{Key: p.Learned[0]}) {
		r.put(p.Learned[0], now)
	}
	switch p.Demand {
	case Open:
		r.closed = false
		r.keepOpen(now)
	case Wait:
		r.keepOpen(now)
	case Close:
		r.closeIfQuiet(p, now)
	}
}

// keepOpen notes a broker that a closed server would refuse.
func (r *roll) keepOpen(now time.Time) {
	if !r.closed {
		r.neededOpen = now
	}
}

func (r *roll) closeIfQuiet(p Pass, now time.Time) {
	isNeededOpen := !r.neededOpen.IsZero() && now.Sub(r.neededOpen) < quietTime
	if r.closed || isNeededOpen || !r.knows(p) {
		return
	}
	r.closed = true
	// Anybody could teach a key so far, so only those of running servers stay.
	r.keys = slices.DeleteFunc(r.keys, func(k heardKey) bool { return now.Sub(k.heard) > quietTime && !p.Has(k.key) })
}

func (r *roll) put(key string, now time.Time) {
	r.keys = slices.DeleteFunc(r.keys, func(k heardKey) bool { return k.key == key })
	r.keys = slices.Insert(r.keys, 0, heardKey{key, now})
	r.keys = r.keys[:min(len(r.keys), maxKeys)]
}

func (r *roll) list() (keys []string) {
	for _, k := range r.keys {
		keys = append(keys, k.key)
	}
	return keys
}

// memory is the part of a roll that outlasts a restart.
type memory struct {
	// Keys is sorted, and empty while the server is open.
	Keys []string `json:"keys,omitempty"`
	// WasNeededOpen makes an open server wait for its brokers after a start.
	WasNeededOpen bool `json:"wasNeededOpen,omitempty"`
}

func (m memory) equal(other memory) bool {
	return m.WasNeededOpen == other.WasNeededOpen && slices.Equal(m.Keys, other.Keys)
}

func (r *roll) memory() memory {
	if r.closed {
		return memory{Keys: slices.Sorted(slices.Values(r.list()))}
	}
	return memory{WasNeededOpen: !r.neededOpen.IsZero()}
}

func (m memory) restore(now time.Time) roll {
	r := roll{closed: len(m.Keys) > 0}
	for _, key := range m.Keys {
		r.put(key, now)
	}
	if m.WasNeededOpen {
		r.keepOpen(now)
	}
	return r
}
