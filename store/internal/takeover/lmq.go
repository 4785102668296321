package takeover

import (
	"fmt"
	"slices"

	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

// Java keeps each light message queue in a folder of consumequeue. Here they are a projection, so a
// store removes these folders when it opens, and an export writes them anew.

// javaLMQsFile holds a LMQs from the removal of the folders until the take-over is complete.
const javaLMQsFile = "castor.java-lmqs"

// LMQs is what the folders of a Java broker's LMQs have said beyond its log.
type LMQs struct {
	// Ends holds the next offset of each queue.
	Ends map[string]int64
	// Java has given a folder to the queues of all messages at the log offsets [From, Dispatched).
	// A queue that ends with such a message and is missing from Ends was deleted.
	From, Dispatched int64
}

// ReadLMQs returns what Begin has noted. It is empty if there were no folders.
func (m *Migration) ReadLMQs() (found LMQs, _ error) {
	if err := m.ReadJSON(&found, javaLMQsFile); layout.IgnoreMissing(err) != nil {
		return found, fmt.Errorf("cannot import the light message queues (LMQ) of the Java broker's "+
			"store: read %s: %w", m.Path(javaLMQsFile), err)
	}
	return found, nil
}

// lmqFolders returns the queues that are LMQs.
func (m *Migration) lmqFolders() []*queue.Queue {
	return slices.DeleteFunc(m.Queues.All(), func(q *queue.Queue) bool { return !m.IsLight(q.Topic) })
}

// noteJavaLMQs writes javaLMQsFile. crashed says that the last broker did not stop in order.
func (m *Migration) noteJavaLMQs(crashed bool) error {
	found := LMQs{Ends: map[string]int64{}, From: m.State.Applied()}
	for _, q := range m.Queues.All() {
		if m.IsLight(q.Topic) && q.ID == 0 {
			found.Ends[q.Topic] = q.Max()
		}
		if last, err := q.At(q.Max() - 1); err == nil {
			found.Dispatched = max(found.Dispatched, last.Phy+1)
		}
	}
	// A crash can lose a new folder, and LMQs in RocksDB have none.
	mayBeInRocksDB := m.DespiteLosses && len(found.Ends) == 0
	if crashed || mayBeInRocksDB {
		found.Dispatched = 0
	}
	return layout.WriteJSON(m.FS, m.Path(javaLMQsFile), found)
}

// IsLight is units.IsLight, but also knows the ordinary topics that are still to be imported.
func (m *Migration) IsLight(name string) bool {
	return units.IsLight(m.State, name) && !m.pending.configured[name]
}
