package lite

import (
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
)

// EachBacklog calls f for the lite topics in which a consumer group has lag, with their parent and the first offset
// that it is owed. It may read the disk.
func (s *Service) EachBacklog(group string, f func(parent string, q *queue.Queue, from int64)) {
	lite := meta.LiteGroupOf(s.Meta.Group(group))
	if lite.Parent == "" {
		return
	}
	type lag struct {
		name string
		from int64
	}
	var behind []lag
	s.eachBehind(consumerOf(group, lite, ""), func(p lmq.Progress) { behind = append(behind, lag{p.Name, p.Next()}) })
	for _, l := range behind {
		f(lite.Parent, s.Table.Queue(rocketmq.LiteQueue(lite.Parent, l.name)), l.from)
	}
}
