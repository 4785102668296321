package definition

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/state"
)

// Buckets is the number of parts into which groups divide their entries to find where they differ.
const Buckets = 1024

// The memory of a family grows with its texts, so the limits of a broker count them in these units.
const (
	// nameBlockBytes is the length for which a name counts as one more name.
	nameBlockBytes = 64
	// configBlockBytes is the size of a block of a consumer group's configuration. A broker holds that
	// text four times: decoded, in its entry, in the encoding of its bucket and in a checkpoint.
	configBlockBytes = 256
)

// Table holds the entries of a broker group. It implements projection.State, and is safe for concurrent use.
type Table struct {
	// Changed is signalled after each change of the table.
	Changed lifecycle.Signal

	mu sync.RWMutex
	contents
}

type contents struct {
	buckets  [Buckets]bucket
	root     uint64 // Invariant: the sum of the sums of the buckets.
	names    int
	blocks   int64 // Invariant: the sum of the ConfigBlocks of the families.
	hasUsers bool
	members  map[string]bool // Invariant: the names of the kind Member whose head exists.
	identity string          // Invariant: the least id of the cluster, or "".
}

type bucket struct {
	families map[ID]*Family
	sum      uint64 // Invariant: the sum of the sums of the families.
	encoded  []byte // The result of encode, or nil. It keeps a checkpoint from pausing dispatch for long.
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{Changed: lifecycle.NewSignal()} }

func bucketOf(id ID) int { return int(digest.Of([]byte(id.Name), 0) % Buckets) }

func (c *contents) merge(id ID, e Entry) {
	b := &c.buckets[bucketOf(id)]
	if b.families == nil {
		b.families = map[ID]*Family{}
	}
	f := b.families[id]
	if f == nil {
		f = &Family{ID: id}
		b.families[id] = f
		c.names += 1 + len(id.Name)/nameBlockBytes
	}
	before := f.sum
	c.blocks -= f.ConfigBlocks()
	f.Merge(e)
	c.blocks += f.ConfigBlocks()
	b.sum += f.sum - before
	c.root += f.sum - before
	b.encoded = nil
	c.hasUsers = c.hasUsers || id.Kind == User
	isOldest := c.identity == "" || id.Name < c.identity // An id begins with its time.
	if id.IsClusterID() && isOldest {
		c.identity = id.Name
	}
	if id.Kind == Member {
		if c.members == nil {
			c.members = map[string]bool{}
		}
		c.members[id.Name] = true
		if !f.Get(Head).Exists() {
			delete(c.members, id.Name)
		}
	}
}

func (c *contents) mergeEncoded(data []byte) error {
	r := codec.NewReader(data, ErrMalformed)
	for r.Len() > 0 {
		if id, e := Read(&r); r.Err() == nil {
			c.merge(id, e)
		}
	}
	return r.Err()
}

// Level implements projection.State.
func (*Table) Level() format.Level { return format.Level4 }

// IgnoresPlain implements projection.Selective.
func (*Table) IgnoresPlain() bool { return true }

// Apply implements projection.State.
func (t *Table) Apply(_ int64, v *message.View) (changed bool, err error) {
	if string(v.Topic()) != state.Topic || !state.StartsWith(v.Body(), state.KindDefinitionOp) {
		return false, nil
	}
	defer t.Changed.Send()
	t.mu.Lock()
	defer t.mu.Unlock()
	return true, state.Each(v.Body(), func(c state.Change) error {
		if c.Kind != state.KindDefinitionOp {
			return nil
		}
		if c.Data == forgetAll {
			t.contents = contents{}
			return nil
		}
		return t.mergeEncoded([]byte(c.Data))
	})
}

// Encode implements projection.State.
func (t *Table) Encode(dst []byte) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	var scratch []byte
	size := 0
	for i := range t.buckets {
		b := &t.buckets[i]
		if b.encoded == nil && len(b.families) > 0 {
			if invariant.Enabled {
				b.check()
			}
			scratch = scratch[:0]
			b.each(func(id ID, e Entry) { scratch = Append(scratch, id, e) })
			b.encoded = slices.Clone(scratch)
		}
		size += len(b.encoded)
	}
	dst = slices.Grow(dst, size) // Growing it step by step would take five times the memory.
	for i := range t.buckets {
		dst = append(dst, t.buckets[i].encoded...)
	}
	return dst
}

// check asserts the invariants of a bucket and its families. With a wrong sum, two groups would
// miss that their entries differ, or fetch equal entries for ever.
func (b *bucket) check() {
	var sum uint64
	for id, f := range b.families {
		for i, e := range f.entries {
			sum += hash(id, e)
			invariant.Check(i == 0 || f.entries[i-1].Part < e.Part, "the parts of %q are not sorted", id.Name)
			isCurrent := e.Part == Head || e.Of >= f.Get(Head).Generation
			invariant.Check(isCurrent, "the part %q of %q has outlived its head", e.Part, id.Name)
		}
	}
	invariant.Check(sum == b.sum, "a bucket has the sum %x, and its entries %x", b.sum, sum)
}

// each visits the entries in the order of their families and parts.
func (b *bucket) each(visit func(ID, Entry)) {
	for _, id := range slices.SortedFunc(maps.Keys(b.families), ID.Compare) {
		for _, e := range b.families[id].entries {
			visit(id, e)
		}
	}
}

// Decode implements projection.State.
func (t *Table) Decode(data []byte) error {
	decoded := new(contents)
	if err := decoded.mergeEncoded(data); err != nil {
		return err
	}
	defer t.Changed.Send()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.contents = *decoded
	return nil
}

// Digest implements projection.Digester.
func (t *Table) Digest() func() (uint64, error) {
	root := t.Root()
	return func() (uint64, error) { return root, nil }
}

// Family returns a copy of the entries of a name.
func (t *Table) Family(id ID) *Family {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if f := t.buckets[bucketOf(id)].families[id]; f != nil {
		return f.clone()
	}
	return (&Family{ID: id}).clone()
}

// All returns a copy of all entries, without passwords.
func (t *Table) All() (all []News) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for i := range t.buckets {
		for id, f := range t.buckets[i].families {
			all = append(all, News{ID: id, Entries: slices.Clone(f.entries)})
		}
	}
	return all
}

// Has reports whether merging n would leave the table unchanged.
func (t *Table) Has(n News) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	f := t.buckets[bucketOf(n.ID)].families[n.ID]
	return f != nil && !slices.ContainsFunc(n.Entries, f.lacks)
}

// Sum returns a digest of the entries of a name.
func (t *Table) Sum(id ID) uint64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if f := t.buckets[bucketOf(id)].families[id]; f != nil {
		return f.sum
	}
	return 0
}

// Root returns a digest of all entries.
func (t *Table) Root() uint64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.root
}

// Digests returns a digest of each bucket, in eight bytes.
func (t *Table) Digests() (digests []byte) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for i := range t.buckets {
		digests = binary.BigEndian.AppendUint64(digests, t.buckets[i].sum)
	}
	return digests
}

// EachDiffering visits the entries of a bucket, unless another group's Digests say that it has the same.
// visit must not call the table.
func (t *Table) EachDiffering(bucket int, digests []byte, visit func(ID, Entry)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if b := &t.buckets[bucket]; b.sum != binary.BigEndian.Uint64(digests[8*bucket:]) {
		b.each(visit)
	}
}

// Names counts the families, including those that are deleted. A long name counts several times.
func (t *Table) Names() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.names
}

// ConfigBlocks returns the size of the configurations of all consumer groups, in whole blocks.
func (t *Table) ConfigBlocks() int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.blocks
}

// HasUsers reports whether any entry concerns a user.
func (t *Table) HasUsers() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.hasUsers
}

// MembersBeside returns the sorted names of the cluster's broker groups, without the given one.
func (t *Table) MembersBeside(self string) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.members)), func(name string) bool { return name == self })
}
