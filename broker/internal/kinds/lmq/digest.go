package lmq

import (
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/store/projection/digest"
)

// Digest implements projection.Digester. It covers the ends of the queues, their offsets and their
// subscriptions, which are all in memory. The returned function also verifies the database.
//
// A queue counts by its name. The offset of its creation is that of the first message that a
// replica has read, and the logs of Java replicas begin at different offsets.
func (t *Table) Digest() func() (uint64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	sum := digest.Of(t.appendOwners(nil))
	var name []byte
	for id, e := range t.all {
		name = t.appendName(name[:0], e)
		sum += digest.Of(name, e.next)
		for l := range t.linksOf(id) {
			offset := int64(NoOffset) // That of a subscription differs between replicas.
			if t.groupsByID[l.owner] != nil {
				offset = l.offset
			}
			sum += digest.Of(name, int64(l.owner), offset)
		}
	}
	return func() (uint64, error) {
		return sum, t.file.View(func(tx *tablefile.Tx) error {
			_, err := verify(tx)
			return err
		})
	}
}
