package static

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// windowTimeout bounds the wait for a page of keys. It leaves time for the send that waits.
const windowTimeout = time.Second

// foreignOffset turns the logical offset of a message in an older item into a negative number, which
// Shift.Sent does not take for a physical one, and turns that number back. It keeps -1.
func foreignOffset(offset int64) int64 { return -offset - 2 }

// lacksWindow reports whether a queue has come here, and its deduplication window has yet to follow.
func (s *Service) lacksWindow(v *view, id int32) bool {
	if len(s.owned(v, id)) < 2 {
		return false
	}
	if topic := s.deps.Meta.Topic(v.Topic); topic == nil || meta.DedupWindowSeconds(topic) == 0 {
		return false
	}
	term, fetched := v.windows.Load(id)
	fetchedInThisTerm := fetched && term == s.deps.Journal.Active()
	return !fetchedInThisTerm && s.destination(v, id) == here
}

// inheritWindow fetches the keys of a queue from the groups of its older items. Sends do not depend on
// those groups, so the keys of one that does not answer are given up.
func (s *Service) inheritWindow(v *view, id int32) {
	if !s.lacksWindow(v, id) {
		return
	}
	v.fetching.Lock()
	defer v.fetching.Unlock()
	term := s.deps.Journal.Active()
	if !s.lacksWindow(v, id) {
		return
	}
	for _, item := range v.HostedQueues[id] {
		failedInThisTerm := term != nil && v.silent[item.BrokerName] == term
		if item.BrokerName == s.self || failedInThisTerm {
			continue
		}
		if err := s.fetchWindow(v.Topic, item); err != nil {
			v.silent[item.BrokerName] = term
			s.deps.Log.Warn("cannot fetch the deduplication ids from the previous broker group of a moved queue; "+
				"a retried send may be stored twice",
				zap.String("topic", v.Topic), zap.String("group", item.BrokerName), zap.Error(err))
		}
	}
	v.windows.Store(id, term)
}

func (s *Service) fetchWindow(topic string, item Item) error {
	for q := (adminext.DedupQuery{Topic: topic, QueueID: item.QueueID}); ; {
		ctx, cancel := context.WithTimeout(s.ctx, windowTimeout)
		req := cluster.Request{Code: code.FetchDedupWindow, Body: fastjson.Marshal(&q)}
		page, err := cluster.Body[adminext.DedupPage](s.ask(ctx, topic, item.BrokerName, req))
		cancel()
		if err != nil {
			return err
		}
		for i := range page.Keys {
			if k := &page.Keys[i]; k.QueueOffset >= 0 {
				k.QueueOffset = foreignOffset(logical(item, k.QueueOffset))
			}
		}
		s.deps.InheritKeys(page.Keys)
		if page.Next <= q.From {
			return nil
		}
		q.From = page.Next
	}
}
