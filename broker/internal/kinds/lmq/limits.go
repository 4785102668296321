package lmq

import (
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
)

// bytesPerQueue is the memory of a queue with a short name and one consumer group.
const bytesPerQueue = 128

// MaxQueues bounds the queues of a broker: about 16 million, or what fits into a quarter of its
// memory limit.
var MaxQueues = int(limits.Memory(4, 2<<30) / bytesPerQueue)

// maxTail bounds the units that wait for a checkpoint.
const maxTail = 4 << 20

// Admit returns the reason why a queue takes no message now, if at most limit queues may exist.
// Messages that are not confirmed yet do not count.
func (t *Table) Admit(queue string, limit int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tail.len() >= maxTail {
		return code.New(code.SystemBusy,
			"%d entries of light message queues wait to be saved; send again later", t.tail.len())
	}
	if t.filled < limit {
		return nil
	}
	if id := t.find(queue); id != none && t.entries.at(id).next > 0 {
		return nil
	}
	return code.New(code.LMQQuotaExceeded, "%.255q would be one more than the %d LMQs and lite topics that are allowed",
		queue, limit)
}
