package delay

import (
	"strconv"
	"sync"

	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// Delivering returns the lock for kind.Service.Delivering.
func (s *Service) Delivering() sync.Locker { return &s.mu }

// belongs reports whether the message at a log offset is one for the present topic of a name. It is
// safe for concurrent use.
func (b *batch) belongs(topic string, phy int64) bool {
	if b.tables.Belongs(rocketmq.GoverningTopic(topic), phy) {
		return true
	}
	return b.notes != nil && b.notes.Merged(b.notes.Tables, topic).Contains(phy)
}

// addNote adds the note about a message whose topic is gone. It counts as the message's delivery, and
// holds the message if that fits, because the original may be left only as a copy of package waiting.
func (b *batch) addNote(topic string, v *message.View, phy int64) error {
	if !b.notes.Keeps() {
		return nil
	}
	n := orphan.Reference{Kind: orphan.Delayed, Topic: topic, ID: phy, At: phy}
	if int64(v.Size()) < b.journal.SegmentSize()/2 {
		n.Record = v.Bytes()
	}
	d := &b.drafts[len(b.entries)]
	*d = n.Draft()
	d.Properties = appendLevel(nil, v)
	rocketmq.MarkDelay.Set(d, phy)
	if err := d.Prepare(); err != nil {
		return err
	}
	return b.addDraft(d)
}

func appendLevel(props []byte, v *message.View) []byte {
	return message.AppendProp(props, message.PropDelay, strconv.Itoa(int(levelOf(v.QueueID()))))
}

// CopyOrphan is an orphan.Copier. A message is dropped when it is due, so the copy is its delivery. It
// has no mark, which would move the Progress of its level back.
func CopyOrphan(_ orphan.Reference, v *message.View, topic *body.TopicConfig) message.Draft {
	return deliveryOf(v, v.StoreHost(), topic, nil)
}
