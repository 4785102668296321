package locate

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/keywalk"
)

// identity is common to all copies of a message. A send that was repeated shares it too.
type identity struct{ topic, id string }

// record describes one copy of a message.
type record struct {
	identity
	adminext.Place
	// destination is the topic in which consumers find the record. It differs from StoredIn while
	// the record is held back.
	destination string
	// group is set for a retry or a dead letter.
	group string
	// outbound is set for a record that waits to go to another broker group.
	outbound bool
	// gone is set if consumers can no longer read the record. foreign is set too if its topic was
	// deleted, so that the name may now be another user's.
	gone, foreign bool
	// damaged is set if the record fails its checksum. The broker passes over such a message.
	damaged bool
	size    int64
	// firstPosition is the log offset of the message that a consumer returned, or -1.
	firstPosition int64
	bodyCRC       uint32
	bornMs        int64
	retries       int64
	props         message.Props
	lmqs          map[string]int64 // The record's offsets in light message queues.
}

func describe(v *message.View, catalog *meta.Catalog) *record {
	r := &record{
		Place: adminext.Place{
			StoredIn: string(v.Topic()), QueueID: v.QueueID(), Offset: v.QueueOffset(), Position: v.PhyOffset(),
			StoredMs: v.StoreTimestamp(),
		},
		props: bytes.Clone(v.Properties()), retries: int64(v.ReconsumeTimes()), firstPosition: -1,
		bodyCRC: message.BodyCRC(v.Body()), bornMs: v.BornTimestamp(), size: int64(v.Size()),
		lmqs: map[string]int64{},
	}
	r.destination = r.StoredIn
	r.damaged = v.Verify(r.Position) != nil
	r.outbound = r.StoredIn == rocketmq.OutboxTopic || r.QueueID >= rocketmq.MaxStaticQueues
	if r.StoredIn == rocketmq.OutboxTopic || rocketmq.TopicIs(r.StoredIn, rocketmq.Staging) {
		r.destination = cmp.Or(r.prop(message.PropRealTopic), r.StoredIn)
	}
	r.topic, r.group = r.origin(catalog)
	if r.isDeadLetter() {
		r.retries = int64(rocketmq.Attempts(v))
	}
	r.id = cmp.Or(r.prop(message.PropUniqueKey), r.prop(message.PropOriginMessageID), offsetID(v))
	if _, position, err := message.ParseID(r.prop(message.PropOriginMessageID)); err == nil {
		r.firstPosition = position
	}
	rocketmq.EachLMQ(v, func(name []byte, offset int64) { r.lmqs[string(name)] = offset })
	return r
}

func offsetID(v *message.View) string {
	return string(message.AppendID(nil, v.StoreHost(), v.PhyOffset()))
}

func (r *record) prop(name string) string { return string(r.props.Lookup(name)) }

// heldBack reports whether the record is in a topic that consumers do not read.
func (r *record) heldBack() bool { return r.outbound || r.destination != r.StoredIn }

// origin returns the topic that the producer sent the message to and, for a retry or a dead letter,
// the consumer group.
func (r *record) origin(catalog *meta.Catalog) (topic, group string) {
	owner := rocketmq.OwnerOf(r.destination, r.props, "")
	if owner.Guessed { // An operator's resend to a POP retry topic names no group.
		if groups := catalog.RetryOwners(owner.Group); len(groups) > 0 {
			_, topic = receipt.SplitTopic(groups[0], r.destination)
			return topic, groups[0]
		}
	}
	if owner.Origin == "" { // A producer has sent it there, even if that is the topic of a group.
		return r.destination, ""
	}
	return owner.Origin, owner.Group
}

// hasKey excludes the collisions of the index, which holds only hashes.
func (r *record) hasKey(key string) bool {
	found := r.prop(message.PropUniqueKey) == key
	message.EachKey(r.props.Lookup(message.PropKeys), func(k []byte) { found = found || string(k) == key })
	return found
}

// isCopyOf reports whether r is the same message as seed. A message of a batch can lack an id, and
// the retry of a pop then does not name it. Such a pair is matched by its content.
func (r *record) isCopyOf(seed *record, catalog *meta.Catalog) bool {
	isRetryOfLMQ := r.topic != seed.topic && r.group != "" && catalog.IsImplied(r.topic)
	if r.topic != seed.topic && !isRetryOfLMQ {
		return false
	}
	if r.id == seed.id {
		return true
	}
	return r.group != "" && seed.group == "" && seed.prop(message.PropUniqueKey) == "" &&
		r.bornMs == seed.bornMs && r.bodyCRC == seed.bodyCRC && r.prop(message.PropKeys) == seed.prop(message.PropKeys)
}

// family holds the copies of one message.
type family struct {
	identity
	// seeds are the records that the first query has found.
	seeds []*record
	// newest and oldest are the first and the last step at which that query has met the message.
	newest, oldest keywalk.Step
	// records holds all, in log order.
	records []*record
	// incomplete is set if a copy after the first one may be missing.
	incomplete bool
}

// sent returns the records that are not those of a consumer group.
func (f *family) sent() []*record {
	return slices.DeleteFunc(slices.Clone(f.records), func(r *record) bool { return r.group != "" })
}

// newestCopies returns each group's last retry or dead letter of original, which may be nil, and the
// groups that have had it as a dead letter.
func (f *family) newestCopies(original *record) (newest map[string]*record, wasDead map[string]bool) {
	newest = map[string]*record{}
	wasDead = map[string]bool{}
	stored := slices.DeleteFunc(f.sent(), (*record).heldBack)
	for _, r := range f.records {
		if r.group == "" {
			continue
		}
		if original == nil || slices.Contains(originalsOf(r, stored), original) {
			newest[r.group] = r
			wasDead[r.group] = wasDead[r.group] || r.isDeadLetter()
		}
	}
	return newest, wasDead
}

func (r *record) isDeadLetter() bool { return strings.HasPrefix(r.destination, message.DLQPrefix) }

// originalsOf returns those of the messages with its id that a retry can stem from. There are several
// if a producer has repeated a send, or has used a message object twice.
func originalsOf(retry *record, stored []*record) []*record {
	for _, fits := range []func(*record) bool{
		func(r *record) bool { return r.Position == retry.firstPosition },
		func(r *record) bool { return r.Position < retry.Position && r.bodyCRC == retry.bodyCRC },
	} {
		if list := slices.DeleteFunc(slices.Clone(stored), func(r *record) bool { return !fits(r) }); len(list) > 0 {
			return list
		}
	}
	return stored
}
