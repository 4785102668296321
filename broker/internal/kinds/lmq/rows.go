package lmq

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/store/queue"
)

// rowKind is the name of a row's bucket. The values are stored.
type rowKind byte

const (
	// ownersRow lists the groups and clients. There is one, with the key 0.
	ownersRow rowKind = 'o'
	// nameRow holds the name and the user of a queue, and queueRow its bounds, links and leases.
	nameRow  rowKind = 'n'
	queueRow rowKind = 'q'
	// unitsRow holds consecutive units of a queue, from the row's offset on.
	unitsRow rowKind = 'u'
	// tombstone is never stored in the database. It deletes all rows of a queue.
	tombstone rowKind = 'x'
)

// maxRun is the number of units in one row.
const maxRun = 256

var (
	errRow     = errors.New("malformed row in the index of the light message queues")
	castagnoli = tablefile.Castagnoli
)

// row is the unit of checkpoints, snapshots and the database.
type row struct {
	kind            rowKind
	created, offset int64
	value           []byte
}

func (r *row) appendTo(dst []byte) []byte {
	dst = codec.AppendInts(append(dst, byte(r.kind)), r.created, r.offset, int64(len(r.value)))
	return append(dst, r.value...)
}

// readRow reverses appendTo. The value aliases the data.
func readRow(in *codec.Reader) (r row) {
	if kind := in.Bytes(1); kind != nil {
		r = row{kind: rowKind(kind[0]), created: in.Int(), offset: in.Int(), value: in.Bytes(uint64(in.Int()))}
	}
	in.Require(slices.Contains([]rowKind{ownersRow, nameRow, queueRow, unitsRow, tombstone}, r.kind), "kind")
	in.Require(r.created >= 0 && r.offset >= 0, "key")
	return r
}

func compareRows(a, b row) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.created, b.created), cmp.Compare(a.offset, b.offset))
}

// appendKey appends the row's key in its bucket.
func (r *row) appendKey(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.created))
	if r.kind == unitsRow {
		dst = binary.BigEndian.AppendUint64(dst, uint64(r.offset))
	}
	return dst
}

// appendSealed appends the row's value with a checksum of it and its key, because bbolt has none.
func (r *row) appendSealed(dst, key []byte) []byte {
	sum := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, r.value)
	return binary.BigEndian.AppendUint32(append(dst, r.value...), sum)
}

// unseal reverses appendKey and appendSealed.
func unseal(kind rowKind, key, sealed []byte) (row, error) {
	n := len(sealed) - crc32.Size
	validKeySize := len(key) == 8 || len(key) == 16
	if n < 0 || !validKeySize ||
		binary.BigEndian.Uint32(sealed[n:]) != crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, sealed[:n]) {
		return row{}, tablefile.Damagedf("wrong checksum at the key %.16x of bucket %c", key, kind)
	}
	r := row{kind: kind, created: tablefile.Number(key), value: sealed[:n]}
	if len(key) == 16 {
		r.offset = tablefile.Number(key[8:])
	}
	return r, nil
}

// appendUnit adds a unit to the value of a unitsRow, in which it follows one at previousPhy.
func appendUnit(dst []byte, u queue.Unit, previousPhy int64) []byte {
	return codec.AppendInts(dst, u.Phy-previousPhy, int64(u.Size), u.Tags)
}

// eachUnit calls f for the units of a unitsRow until it returns false.
func (r *row) eachUnit(f func(offset int64, u queue.Unit) bool) error {
	in := codec.NewReader(r.value, errRow)
	var u queue.Unit
	for offset := r.offset; in.Len() > 0; offset++ {
		u = queue.Unit{Phy: u.Phy + in.Int(), Size: int32(in.Int()), Tags: in.Int()}
		if in.Err() != nil || !f(offset, u) {
			break
		}
	}
	return r.explain(in.Err())
}

// explain adds the row to an error of decoding its value. It returns nil for nil.
func (r *row) explain(err error) error {
	if err == nil {
		return nil
	}
	return tablefile.Damagedf("row %d/%d of bucket %c is [%.64x]: %w", r.created, r.offset, r.kind, r.value, err)
}

func (m *memory) appendOwners(dst []byte) []byte {
	dst = codec.AppendInts(dst, int64(m.lastOwner), int64(len(m.groups)))
	var users []byte
	for _, g := range m.sortedGroups() {
		dst = codec.AppendString(codec.AppendString(dst, g.Group), g.Parent)
		dst = codec.AppendInts(dst, int64(g.id), int64(len(g.clients)))
		for _, c := range g.sortedClients() {
			dst = codec.AppendInts(codec.AppendString(dst, c.name), int64(c.id))
			if c.user != noUser {
				users = codec.AppendString(codec.AppendInts(users, int64(c.id)), m.users.nameOf(c.user))
			}
		}
	}
	return append(dst, users...)
}

func (m *memory) loadOwners(r row) error {
	in := codec.NewReader(r.value, errRow)
	m.lastOwner = ownerID(in.Int())
	for range in.Count() {
		key := GroupKey{in.Text(), in.Text()}
		in.Require(m.groups[key] == nil, "repetition of a group")
		g := m.addGroup(key, m.readNewOwner(&in))
		for range in.Count() {
			name := in.Text()
			in.Require(g.clients[name] == nil, "repetition of a client")
			m.addClient(g, name, "", m.readNewOwner(&in))
		}
	}
	for in.Len() > 0 && in.Err() == nil {
		c := m.clientsByID[ownerID(in.Int())]
		user := m.users.ensure(in.Text())
		if in.Require(c != nil, "client") {
			m.charge(c.group.parent.index, c.user, -1, usageOfClient(c.name))
			c.user = user
			m.charge(c.group.parent.index, c.user, 1, usageOfClient(c.name))
		}
	}
	return r.explain(in.Finish())
}

// readNewOwner reads an id that no group or client may have yet.
func (m *memory) readNewOwner(in *codec.Reader) ownerID {
	id := ownerID(in.Int())
	in.Require(m.groupsByID[id] == nil && m.clientsByID[id] == nil, "repetition of an id")
	return id
}

// appendQueue appends the value of a queueRow. A link's offset is NoOffset for a subscription.
func (m *memory) appendQueue(dst []byte, id slot) []byte {
	e := m.entries.at(id)
	dst = codec.AppendInts(dst, e.min, e.next, int64(e.firstMiB), int64(e.lastSecond))
	for l := range m.linksOf(id) {
		if m.groupsByID[l.owner] == nil {
			dst = codec.AppendInts(dst, int64(l.owner), NoOffset)
			continue
		}
		dst = m.leases[readerKey{id, l.owner}].appendTo(codec.AppendInts(dst, int64(l.owner), l.offset))
	}
	return dst
}

// appendTo appends a lease, which may be nil.
func (l *lease) appendTo(dst []byte) []byte {
	if l == nil {
		return codec.AppendInts(dst, 0)
	}
	dst = codec.AppendInts(dst, int64(len(l.held)))
	for _, h := range l.held {
		dst = codec.AppendInts(dst, h.offset, h.redeliveries, h.sinceMs, h.invisibleMs, int64(h.flags))
	}
	return codec.AppendString(codec.AppendInts(dst, l.popTime, l.end), l.attempt)
}

// loadQueue adds a queue from its two rows. The owners must have been loaded.
func (m *memory) loadQueue(r row, nameValue []byte) (slot, error) {
	queueName, user, err := parseNameRow(nameValue)
	if err != nil {
		return none, (&row{kind: nameRow, created: r.created, value: nameValue}).explain(err)
	}
	parent, name := m.split(queueName)
	id := m.insert(parent, name, m.users.ensure(user), r.created)
	e := m.entries.at(id)
	in := codec.NewReader(r.value, errRow)
	e.min = in.Int()
	e.next = in.Int()
	e.firstMiB = uint32(in.Int())
	e.lastSecond = uint32(in.Int())
	if e.next > 0 {
		m.countFilled(e, 1)
	}
	for in.Len() > 0 {
		owner := ownerID(in.Int())
		offset := in.Int()
		in.Require(m.findLink(id, owner) == nil, "repetition of a link")
		if offset == NoOffset && in.Require(m.clientsByID[owner] != nil, "client") {
			m.addLink(id, owner, 0)
		} else if in.Require(m.groupsByID[owner] != nil, "group") {
			m.addLink(id, owner, offset)
			m.loadLease(readerKey{id, owner}, &in)
		}
	}
	return id, r.explain(in.Finish())
}

func (m *memory) loadLease(k readerKey, in *codec.Reader) {
	n := in.Count()
	if n == 0 {
		return
	}
	l := &lease{key: k, held: make([]held, n), index: -1}
	for i := range l.held {
		l.held[i] = held{
			offset: in.Int(), redeliveries: in.Int(), sinceMs: in.Int(), invisibleMs: in.Int(),
			flags: heldFlags(in.Int()),
		}
	}
	l.popTime = in.Int()
	l.end = in.Int()
	l.attempt = in.Text()
	m.addLease(l)
}
