package txn

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

const (
	encodingVersion = 1

	flagDiscarded = 1
	flagRepeat    = 2
	flagOrphaned  = 4 // A broker of level 2 ignores it, and keeps the transaction open.
)

var errEncoding = errors.New("the transaction table is malformed or has an unknown version")

func (x *transaction) numbers() [7]*int64 {
	return [...]*int64{&x.id, &x.queueOffset, &x.at, &x.atQueueOffset, &x.sinceMs, &x.immunityMs, &x.checks}
}

func (x *transaction) texts() [3]*string { return [...]*string{&x.topic, &x.group, &x.key} }

// Encode implements projection.State.
func (t *Table) Encode(dst []byte) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byID) == 0 && len(t.recent) == 0 {
		return dst
	}
	dst = binary.AppendVarint(append(dst, encodingVersion), int64(len(t.recent)))
	for _, p := range t.recent {
		dst = append(dst, p[:]...)
	}
	for _, id := range slices.Sorted(maps.Keys(t.byID)) {
		x := t.byID[id]
		var flags int64
		if x.discarded {
			flags |= flagDiscarded
		}
		if x.repeat {
			flags |= flagRepeat
		}
		if x.orphaned {
			flags |= flagOrphaned
		}
		dst = binary.AppendVarint(append(dst, x.print[:]...), flags)
		for _, n := range x.numbers() {
			dst = binary.AppendVarint(dst, *n)
		}
		for _, s := range x.texts() {
			dst = append(binary.AppendVarint(dst, int64(len(*s))), *s...)
		}
	}
	return dst
}

// Decode implements projection.State.
func (t *Table) Decode(data []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.resetLocked()
	if len(data) == 0 {
		return nil
	}
	if data[0] != encodingVersion {
		return errEncoding
	}
	r := reader{rest: data[1:]}
	for n := r.number(); n > 0 && r.err == nil; n-- {
		t.rememberLocked(r.fingerprint())
	}
	for len(r.rest) > 0 {
		x := &transaction{print: r.fingerprint()}
		flags := r.number()
		x.discarded, x.repeat, x.orphaned = flags&flagDiscarded != 0, flags&flagRepeat != 0, flags&flagOrphaned != 0
		for _, n := range x.numbers() {
			*n = r.number()
		}
		for _, s := range x.texts() {
			*s = string(r.take(r.number()))
		}
		if r.err != nil || t.byID[x.id] != nil {
			return errEncoding
		}
		t.addLocked(x)
	}
	t.inheritLocked()
	return r.err
}

// reader yields zero values after an error.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) take(n int64) (b []byte) {
	if n < 0 || n > int64(len(r.rest)) {
		r.rest, r.err = nil, errEncoding
		return nil
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

func (r *reader) number() int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 {
		r.rest, r.err = nil, errEncoding
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) fingerprint() (p fingerprint) {
	copy(p[:], r.take(int64(len(p))))
	return p
}
