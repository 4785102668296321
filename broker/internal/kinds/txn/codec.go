package txn

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/store/projection/digest"
)

const (
	// The second version has the topic of each recent commit.
	encodingVersion, versionWithTopics = 1, 2

	flagDiscarded = 1
	flagRepeat    = 2
	flagOrphaned  = 4 // A broker of level 2 ignores it, and keeps the transaction open.
	flagAside     = 8 // Format level 8.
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
	if invariant.Enabled {
		t.checkInvariantsLocked()
	}
	if len(t.byID) == 0 && len(t.recent.list) == 0 {
		return dst
	}
	version := byte(encodingVersion)
	if t.recent.savesTopics {
		version = versionWithTopics
	}
	dst = t.recent.encode(append(dst, version))
	savesAside := t.savesAsideLocked()
	for _, id := range slices.Sorted(maps.Keys(t.byID)) {
		x := t.byID[id]
		var flags int64
		if x.aside && !savesAside {
			continue
		}
		if x.aside {
			flags |= flagAside
		}
		if x.discarded {
			flags |= flagDiscarded
		}
		if x.alreadyCommitted {
			flags |= flagRepeat
		}
		if x.orphaned {
			flags |= flagOrphaned
		}
		dst = binary.AppendVarint(append(dst, x.fingerprint[:]...), flags)
		for _, n := range x.numbers() {
			dst = binary.AppendVarint(dst, *n)
		}
		for _, s := range x.texts() {
			dst = codec.AppendString(dst, *s)
		}
	}
	return dst
}

// Digest implements projection.Digester. It leaves out the recent commits, the flag that follows
// from them, and that of orphans. A replica that ran a release of format level 2 at the deletion of
// a topic has changed none of these. Below level 8, a replica may lack the transactions that are aside.
func (t *Table) Digest() func() (uint64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var sum uint64
	for _, x := range t.byID {
		if x.aside {
			continue
		}
		var discarded int64
		if x.discarded {
			discarded = 1
		}
		sum += digest.Of(x.fingerprint[:], x.id, x.at, x.checks, discarded)
	}
	return func() (uint64, error) { return sum, nil }
}

// Decode implements projection.State.
func (t *Table) Decode(data []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.resetLocked()
	if len(data) == 0 {
		return nil
	}
	if data[0] != encodingVersion && data[0] != versionWithTopics {
		return errEncoding
	}
	r := codec.NewReader(data[1:], errEncoding)
	t.recent.savesTopics = data[0] == versionWithTopics
	t.recent.decode(&r)
	for r.Len() > 0 {
		x := &transaction{fingerprint: readFingerprint(&r)}
		flags := r.Int()
		x.discarded = flags&flagDiscarded != 0
		x.alreadyCommitted = flags&flagRepeat != 0
		x.orphaned = flags&flagOrphaned != 0
		x.aside = flags&flagAside != 0 && x.discarded && x.alreadyCommitted
		t.hasReadAside = t.hasReadAside || x.aside
		for _, n := range x.numbers() {
			*n = r.Int()
		}
		for _, s := range x.texts() {
			*s = r.Text()
		}
		if r.Err() != nil || t.byID[x.id] != nil {
			return errEncoding
		}
		t.addLocked(x)
	}
	t.inheritLocked()
	return r.Err()
}

func readFingerprint(r *codec.Reader) (p fingerprint) {
	copy(p[:], r.Bytes(uint64(len(p))))
	return p
}
