package produce

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// segmentReserve is the part of a segment that a message must leave for its copies. They have a header, a
// longer topic and more properties, and may be wrapped in another record while they wait.
const segmentReserve = 4 * kind.AddedBytes

// maxBytes returns how large the body and the properties of a new message may be together.
func (s *Service) maxBytes() int64 {
	size := s.deps.Journal.SegmentSize()
	return size - min(segmentReserve, size/8)
}

// checkRoom refuses a new message that is too large to be stored, or to be copied within a segment.
func (s *Service) checkRoom(content []byte, props message.Props) error {
	if len(props) > message.MaxProperties {
		return brokerapi.OversizedMessage(s.deps.Config())
	}
	if n, limit := int64(len(content)+len(props)), s.maxBytes(); n > limit {
		return code.New(code.MessageIllegal,
			"the message has %d bytes, and mappedFileSizeCommitLog allows %d", n, limit)
	}
	return nil
}

// fitRetry prepares a retry or a dead letter. One that has no room for what its delay needs is delivered at
// once, since a refusal would make its consumer repeat it for ever.
func (s *Service) fitRetry(d *message.Draft) error {
	size := s.deps.Journal.SegmentSize()
	if d.Topic == store.ScheduleTopic {
		if rocketmq.Fit(d, size-segmentReserve/2) == nil {
			return nil
		}
		rocketmq.Undelay(d)
	}
	err := rocketmq.Fit(d, size, s.dispensable(d.Topic)...)
	if err != nil {
		return code.New(code.MessageIllegal, "%v", err)
	}
	return nil
}
