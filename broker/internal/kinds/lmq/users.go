package lmq

import (
	"strings"

	"github.com/castor-mq/castor/internal/base/codec"
)

// A queue is charged for its whole life to the user whose send or subscription has created it.

// userID is 1 more than an index into users.list. It differs between replicas, and is never stored.
type userID uint32

const noUser userID = 0

type user struct {
	name string
	used usage
}

// users holds everybody who has had a queue or a client since the table was loaded.
type users struct {
	list   []user
	byName map[string]userID
	// ofQueue has the users of the queues, by slot. It ends at the last queue that has had one.
	ofQueue []userID
}

// ensure returns the id of a user, or noUser for "". The name may be borrowed.
func (u *users) ensure(name string) userID {
	if id := u.byName[name]; id != noUser || name == "" {
		return id
	}
	if u.byName == nil {
		u.byName = map[string]userID{}
	}
	name = strings.Clone(name)
	u.list = append(u.list, user{name: name})
	u.byName[name] = userID(len(u.list))
	return u.byName[name]
}

func (u *users) nameOf(id userID) string {
	if id == noUser {
		return ""
	}
	return u.list[id-1].name
}

func (u *users) usageOf(name string) usage {
	if id := u.byName[name]; id != noUser {
		return u.list[id-1].used
	}
	return usage{}
}

func (u *users) of(queue slot) userID {
	if int(queue) >= len(u.ofQueue) {
		return noUser
	}
	return u.ofQueue[queue]
}

func (u *users) assign(queue slot, id userID) {
	if id == u.of(queue) {
		return
	}
	for int(queue) >= len(u.ofQueue) {
		u.ofQueue = append(u.ofQueue, noUser)
	}
	u.ofQueue[queue] = id
}

// userMark begins the value of a nameRow that has a user. No name of a queue begins with it.
const userMark = 0

// appendNameRow appends the value of a nameRow.
func (d *directory) appendNameRow(dst []byte, id slot) []byte {
	if user := d.users.of(id); user != noUser {
		dst = codec.AppendString(append(dst, userMark), d.users.nameOf(user))
	}
	return d.appendName(dst, d.entries.at(id))
}

// parseNameRow reverses appendNameRow. The queue's name aliases the value.
func parseNameRow(value []byte) (queue, user string, _ error) {
	in := codec.NewReader(value, errRow)
	if len(value) > 0 && value[0] == userMark {
		in.Bytes(1)
		user = in.Text()
	}
	return borrow(in.Bytes(uint64(in.Len()))), user, in.Err()
}

// createLocked applies a Create. A lite topic that gets no message expires like one that has had its last.
func (t *Table) createLocked(at, storeMs int64, op *Op) {
	user := t.users.ensure(op.User)
	for _, item := range op.Items {
		parent, name := t.split(item.Name)
		id := t.ensureIn(parent, name, user, at)
		if e := t.entries.at(id); e.next == 0 {
			e.lastSecond = uint32((storeMs + 999) / 1000)
			t.changed.add(id)
		}
	}
}
