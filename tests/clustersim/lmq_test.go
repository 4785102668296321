package clustersim

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

var simulatedLMQs = []string{"%LMQ%one", "%LMQ%two/+"}

// lmqsOf returns the LMQs that a message of the main topic names: none, one or both.
func lmqsOf(body string) []string {
	return simulatedLMQs[:crc32.ChecksumIEEE([]byte(body))%3]
}

func appendLMQs(props []byte, m *sent) []byte {
	if names := lmqsOf(m.body); m.topic == mainTopic && len(names) > 0 {
		return message.AppendProp(props, message.PropMultiDispatch, strings.Join(names, ","))
	}
	return props
}

// positionsIn returns the log offsets of the messages for an LMQ that a replica serves in a topic,
// which is the LMQ or the main topic. It fails if their offsets in the LMQ are not consecutive.
func (s *sim) positionsIn(b *server, topic, queue string) (positions []int64, _ error) {
	// A slave passes a pull below its own start on to the master, whose log may start later.
	reply, err := s.operator.do(b.addr, code.GetMinOffset, &header.GetMinOffsetRequest{Topic: topic}, nil)
	if err != nil {
		return nil, err
	}
	var start header.GetMinOffsetResponse
	must(reply.Decode(&start))
	last := int64(-1)
	for offset := start.Offset; ; {
		records, next, err := s.operator.pull(b.addr, topic, offset, 0)
		if err != nil || next == offset {
			return positions, err
		}
		offset = next
		for _, r := range records {
			at := rocketmq.OffsetInLMQ(&r, queue)
			if s.retention == nil && slices.Contains(lmqsOf(nameOf(r)), queue) && at != last+1 {
				return nil, fmt.Errorf("%s has the offset %d after %d", nameOf(r), at, last)
			}
			if at >= 0 {
				positions, last = append(positions, r.PhyOffset()), at
			}
		}
	}
}

// checkLMQs requires each replica to serve in an LMQ exactly those messages of the main topic that
// name it, in the same order. The other checks cover that topic and compare the replicas' logs.
func (s *sim) checkLMQs() {
	for _, b := range without(s.brokers, s.excluded...) {
		for _, queue := range simulatedLMQs {
			var got, want []int64
			var errLMQ, errTopic error
			equal := s.await(recoveryTime, func() bool { // A timer or retention can come between the reads.
				got, errLMQ = s.positionsIn(b, queue, queue)
				want, errTopic = s.positionsIn(b, mainTopic, queue)
				if s.retention == nil {
					return slices.Equal(got, want) && errLMQ == nil && errTopic == nil
				}
				// A lost object of cold storage ends only the reads that have a message in it.
				n := min(len(got), len(want))
				return slices.Equal(got[:n], want[:n]) && (n == len(want) || errLMQ != nil) &&
					(n == len(got) || errTopic != nil)
			})
			s.locked(func() {
				s.expectLocked(lmqIsComplete, equal,
					"%s serves in %s the records at %v (%v), and those at %v name it (%v)",
					b, queue, got, errLMQ, want, errTopic)
			})
		}
	}
}
