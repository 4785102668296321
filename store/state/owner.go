package state

import "github.com/castor-mq/castor/internal/base/limits"

// Owned is the part of an OwnerPut that tells a topic from a consumer group of the same name.
type Owned int32

// The numbers are on disk.
const (
	OwnedTopic Owned = 0 // The name may also be that of an LMQ or of a lite topic's queue.
	OwnedGroup Owned = 1
)

// OwnerPut says against whose share of a limit a topic or a consumer group counts. The deletion of
// that topic or group removes the row, and so does the zero owner. The change needs format level 8.
func OwnerPut(what Owned, name string, owner limits.Owner) Change {
	c := Change{Kind: KindOwnerPut, Topic: name, QueueID: int32(what)}
	if owner != (limits.Owner{}) {
		c.Data = owner.String()
	}
	return c
}

func ownerKey(what Owned, name string) key { return key{first: name, queueID: int32(what)} }

// Owner returns the owner of a topic or a consumer group. It does not allocate.
func (t *Tables) Owner(what Owned, name string) (limits.Owner, bool) {
	return getRow(&t.owners, ownerKey(what, name))
}

// EachOwner calls f for everything that has an owner, in no particular order.
func (t *Tables) EachOwner(f func(what Owned, name string, owner limits.Owner)) {
	for _, e := range t.owners.rows.scan("", "") {
		f(Owned(e.key.queueID), e.key.first, e.value.(limits.Owner))
	}
}
