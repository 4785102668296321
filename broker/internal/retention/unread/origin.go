package unread

import (
	"cmp"

	"github.com/castor-mq/castor/message"
)

// A consumer group has one queue for the retries of all its topics, and one for their dead letters. A topic must
// not be refused for those of another. Only its record tells where a message is from, so a sample is read.

const sampleSize = 32

// sample counts evenly spaced messages of a range by their topics.
type sample struct {
	from, to int64
	counts   map[string]int64
}

// origins returns how many of sampleSize parts of a backlog belong to each topic.
func (s *Service) origins(m *measured, isCrowded bool) map[string]int64 {
	from := m.owedFrom()
	isShared := m.Topic == message.RetryPrefix+m.group || m.Topic == message.DLQPrefix+m.group
	if !isCrowded || !isShared || from == m.end {
		return map[string]int64{m.owner: sampleSize}
	}
	last := &m.charge.sample
	if moved := max(from-last.from, last.from-from) + m.end - last.to; moved*sampleSize < m.end-from && last.to > 0 {
		return last.counts
	}
	*last = sample{from, m.end, map[string]int64{}}
	var v message.View
	var buf []byte
	for i := range int64(sampleSize) {
		var err error
		topic := m.owner
		if buf, err = s.Copies.ReadUnread(m.Queue, from+(m.end-from)*i/sampleSize, buf[:0], &v); err == nil {
			topic = cmp.Or(string(v.Properties().Lookup(message.PropRetryTopic)), topic)
		}
		last.counts[topic]++
	}
	return last.counts
}
