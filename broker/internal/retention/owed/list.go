package owed

import (
	"cmp"
	"math"
	"slices"

	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// Backlog says from which offset a queue is owed to a consumer group.
type Backlog struct {
	Queue *queue.Queue
	From  int64
	// Group consumes the queue under the name Topic. That of a lite group is the parent.
	Group, Topic string
	// InPlace means that consumers of this kind of topic cannot read copies.
	InPlace bool
}

func (b Backlog) waiting() waiting.Queue {
	return waiting.Queue{Queue: b.Queue, Ranges: []waiting.Range{{From: b.From, To: b.Queue.Max()}}, Unread: true}
}

// overflow stands for the backlogs of LMQs and lite topics beyond Service.MaxLight. They get no copies, and hold the
// log from the offset oldest on. The names are those of the backlog that begins there.
type overflow struct {
	oldest       int64
	topic, group string
}

// Waiting lists the messages that are owed and can have copies. It may block.
func (s *Service) Waiting() []waiting.Queue {
	if !s.Applies() {
		return nil
	}
	list, _ := s.list()
	return copyable(list)
}

func copyable(backlogs []Backlog) (list []waiting.Queue) {
	for _, b := range backlogs {
		if !b.InPlace {
			list = append(list, b.waiting())
		}
	}
	return list
}

// list returns the longest backlog of each queue, without the copies of expired messages.
func (s *Service) list() (list []Backlog, rest overflow) {
	rest.oldest = math.MaxInt64
	expiredMs := s.ExpiredMs()
	var light []Backlog
	room := int(s.MaxLight.Load())
	fullAt := 2 * room
	s.EachBacklog(func(b Backlog) {
		if b = s.withoutExpired(b, expiredMs); b.From >= b.Queue.Max() {
			return
		}
		if !b.Queue.IsView() {
			list = append(list, b)
			return
		}
		light = append(light, b)
		if len(light) >= fullAt {
			light = s.cut(longest(light), room, &rest)
			fullAt = len(light) + room
		}
	})
	light = s.cut(longest(light), room, &rest)
	return append(longest(list), light...), rest
}

func (s *Service) withoutExpired(b Backlog, expiredMs int64) Backlog {
	if from, to := s.Copies.Span(b.Queue.Topic, b.Queue.ID, b.From); from < to {
		unexpired, _ := s.Store.OffsetByTime(b.Queue, expiredMs, store.Lower) // After a failure all count.
		b.From = max(b.From, unexpired)
	}
	return b
}

// longest sorts backlogs by queue, and keeps the longest of each.
func longest(list []Backlog) []Backlog {
	slices.SortStableFunc(list, func(a, b Backlog) int {
		return cmp.Or(cmp.Compare(a.Queue.Topic, b.Queue.Topic), cmp.Compare(a.Queue.ID, b.Queue.ID),
			cmp.Compare(a.From, b.From))
	})
	return slices.CompactFunc(list, func(a, b Backlog) bool { return a.Queue == b.Queue })
}

// cut moves the backlogs for which there is no room to rest. It keeps those that have copies, and then the oldest.
// So any number of consumers that keep up hold only the newest part of the log.
func (s *Service) cut(list []Backlog, room int, rest *overflow) []Backlog {
	if len(list) <= room {
		return list
	}
	type aged struct {
		Backlog
		oldest int64
	}
	var uncopied []aged
	kept := slices.DeleteFunc(list, func(b Backlog) bool {
		if from, to := s.Copies.Span(b.Queue.Topic, b.Queue.ID, b.From); from < to {
			return false
		}
		uncopied = append(uncopied, aged{b, s.Copies.Oldest(b.waiting())})
		return true
	})
	slices.SortStableFunc(uncopied, func(a, b aged) int { return cmp.Compare(a.oldest, b.oldest) })
	for _, b := range uncopied {
		if len(kept) < room {
			kept = append(kept, b.Backlog)
		} else if b.oldest < rest.oldest {
			*rest = overflow{b.oldest, b.Topic, b.Group}
		}
	}
	return kept
}
