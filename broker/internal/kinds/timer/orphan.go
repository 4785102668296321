package timer

import (
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// dropOrphan drops a timer whose topic is gone, and notes it for a restoration.
func (s *scheduler) dropOrphan(e index.Entry, v *message.View, f *fields, reason error) error {
	n := orphan.Reference{
		Kind: orphan.Timer, Topic: string(f.topic), ID: e.Phy, At: e.Phy, Key: string(f.uniqueKey), DueMs: e.DueMs,
	}
	if origin, _ := originOf(v); origin != rocketmq.NoOrigin { // It may have been rolled after the deletion.
		n.ID = origin
	}
	if err := s.noteOrphan(n); err != nil {
		return err
	}
	return s.drop(e, n.Topic, chargeOf(v, f), reason)
}

// CopyOrphan is an orphan.Copier. The copy is a new timer with the same due time.
func CopyOrphan(_ orphan.Reference, v *message.View, _ *body.TopicConfig) (d message.Draft) {
	copyTimer(&d, v, rocketmq.TimerRoll, rocketmq.NoOrigin)
	return d
}
