package undelete

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/store/state"
)

// maxLeaseBytes bounds the leases of one entry, because a restoration may log them in one record.
const maxLeaseBytes = 1 << 20

func queueOf(row state.Change) brokerapi.GroupQueue {
	return brokerapi.GroupQueue{Group: row.Group, Topic: row.Topic, QueueID: row.QueueID}
}

// saveLeases returns the rows that put back the POP leases in the queues of some offsets. A group
// whose leases do not fit goes on at its first unacknowledged message.
func (s *Service) saveLeases(e *entry, rows []state.Change) (leases []state.Change) {
	room := int(min(maxLeaseBytes, s.CommitLog.SegmentSize()/4))
	seen := map[brokerapi.GroupQueue]bool{}
	for _, row := range rows {
		if row.Kind != state.KindOffsetPut || seen[queueOf(row)] {
			continue
		}
		seen[queueOf(row)] = true
		saved, needed := s.SaveLeases(row)
		switch size := len(saved.Group) + len(saved.Topic) + len(saved.Data); {
		case !needed:
		case size > room:
			e.LacksLeases = true
		default:
			room -= size
			leases = append(leases, saved)
		}
	}
	return leases
}

// leasesOf returns the leases of a plan. They follow the configurations in the log, because the
// master gives up an expired lease whose topic or group is missing.
func (s *Service) leasesOf(p *plan) (leases []state.Change) {
	for _, row := range p.content.rows {
		hasGroup := p.restoration.Group != nil || s.Meta.Group(row.Group) != nil
		if row.Kind == state.KindPopOp && hasGroup && s.applies(p, row) {
			leases = append(leases, row)
		}
	}
	return leases
}

// notePopped fills Popped of the first topic.
func (s *Service) notePopped(c *content) {
	if len(c.topics) == 0 || s.Offsets.Leased == nil {
		return
	}
	t := &c.topics[0]
	t.Popped = map[string][]int32{}
	for _, row := range c.rows {
		if row.Kind != state.KindOffsetPut || row.Topic != t.Name {
			continue
		}
		if _, cursor := s.Offsets.Leased(queueOf(row)); cursor >= 0 {
			t.Popped[row.Group] = append(t.Popped[row.Group], row.QueueID)
		}
	}
}
