package lite

import (
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
)

// EachBacklog calls f for up to limit lite topics in which a consumer group has lag, with the first offset that
// it is owed. It may read the disk. There are none below format level 8, whose replicas read no such copies.
func (s *Service) EachBacklog(group string, limit int, f func(q *queue.Queue, from int64)) {
	lite := meta.LiteGroupOf(s.Meta.Group(group))
	if lite.Parent == "" || s.Store.Level() < format.Level8 {
		return
	}
	var behind []lmq.Progress
	s.eachBehind(consumerOf(group, lite, ""), func(p lmq.Progress) {
		if len(behind) < limit {
			behind = append(behind, p)
		}
	})
	for _, p := range behind {
		f(s.Table.Queue(rocketmq.LiteQueue(lite.Parent, p.Name)), p.Next())
	}
}
