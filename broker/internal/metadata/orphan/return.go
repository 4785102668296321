package orphan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sort"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
)

// maxBatch and maxBatchBytes bound the messages that come back between two confirmations.
const maxBatch, maxBatchBytes = 256, 1 << 20

// search follows the references of one topic.
type search struct {
	*Service
	term  *journal.Term
	topic *body.TopicConfig
	since int64
	own   func(phy int64) bool

	next    int64                  // The queue offset of the first note that is not read.
	open    map[int64]int64        // The log offsets of the references whose messages are to come back, by ID.
	recalls map[string][]Reference // by Key
	lost    int64
}

// Return brings back the messages of a topic that were dropped since a log offset, if they were stored
// in its own parts of the log. It counts those that are lost. It can be repeated after any failure.
func (sv *Service) Return(
	ctx context.Context, t *journal.Term, topic *body.TopicConfig, since int64, own func(phy int64) bool,
) (lost int64, _ error) {
	s := search{
		Service: sv, term: t, topic: topic, since: since, own: own,
		open: map[int64]int64{}, recalls: map[string][]Reference{},
	}
	err := s.catchUp(ctx)
	byNote := func(a, sv int64) int { return cmp.Compare(s.open[a], s.open[sv]) }
	for ids := slices.SortedFunc(maps.Keys(s.open), byNote); len(ids) > 0 && err == nil; {
		ids, err = s.returnBatch(ctx, ids)
	}
	return s.lost, err
}

// catchUp reads the references that have been appended.
func (s *search) catchUp(ctx context.Context) error {
	err := s.term.Confirm()
	q := s.Queues.Get(Topic, 0)
	if err != nil || q == nil {
		return err
	}
	low, err := s.Store.MinOffset(q)
	low = max(low, s.next)
	end := q.Max()
	s.next = low + int64(sort.Search(int(end-low), func(i int) bool {
		u, err := s.Store.Unit(q, low+int64(i))
		return err != nil || u.Filler() || u.Phy >= s.since
	}))
	for ; s.next < end && err == nil; s.next++ {
		err = cmp.Or(ctx.Err(), s.follow(q))
		if errors.Is(err, journal.ErrLost) { // The journal reports a damaged record as missed.
			err = nil
		}
	}
	return err
}

// follow applies the next note.
func (s *search) follow(q *queue.Queue) error {
	u, err := s.Store.Unit(q, s.next)
	if err != nil || u.Filler() || u.Phy < s.since {
		return err
	}
	n, err := s.read(u.Phy)
	switch {
	case err != nil || n.Topic != s.topic.TopicName:
	case n.Kind == Recalled:
		s.recalls[n.Key] = append(s.recalls[n.Key], n)
	case n.Kind == RolledBack:
		delete(s.open, n.ID)
	case n.Kind == Returned:
		var v message.View
		_, err = s.Journal.ReadOriginal(u.Phy+int64(u.Size), nil, &v)
		if err == nil && fingerprint(v.BornTimestamp(), v.Body()) == n.Key {
			delete(s.open, n.ID)
		}
	case s.own(n.ID) || s.own(n.At):
		s.open[n.ID] = u.Phy
	}
	return err
}

func fingerprint(bornMs int64, body []byte) string {
	return fmt.Sprint(bornMs, crc32.ChecksumIEEE(body))
}

func (s *search) read(phy int64) (Reference, error) {
	var v message.View
	if _, err := s.Journal.ReadOriginal(phy, nil, &v); err != nil {
		return Reference{}, err
	}
	return parse(v.Body())
}

// returnBatch brings back the first of some messages, and returns the others.
func (s *search) returnBatch(ctx context.Context, ids []int64) (rest []int64, _ error) {
	s.returning.Lock()
	defer s.returning.Unlock()
	if err := s.catchUp(ctx); err != nil {
		return nil, err
	}
	var batch [][]commitlog.Entry
	for bytes := 0; len(ids) > 0 && len(batch) < maxBatch && bytes < maxBatchBytes; ids = ids[1:] {
		switch pair, err := s.prepare(ids[0]); {
		case errors.Is(err, journal.ErrLost):
			s.lost++
		case err != nil:
			return nil, err
		case pair != nil:
			batch = append(batch, pair)
			bytes += pair[1].Draft.Size()
		}
	}
	defer s.Journal.Flush()
	return ids, s.Meta.WhileRestored(s.term, s.topic.TopicName, s.since, func() error {
		for _, pair := range batch {
			if err := s.term.Append(pair, nil); errors.Is(err, commitlog.ErrTooLarge) {
				s.lost++
			} else if err != nil {
				return err
			}
		}
		return nil
	})
}

// prepare returns a Returned note and the copy of its message, or nil if that must not come back.
func (s *search) prepare(id int64) ([]commitlog.Entry, error) {
	phy, open := s.open[id]
	if !open {
		return nil, nil
	}
	n, err := s.read(phy)
	if err != nil {
		return nil, err
	}
	var v message.View
	if len(n.Record) > 0 {
		err = v.Parse(n.Record)
	} else {
		_, err = s.Journal.ReadOriginal(n.At, nil, &v)
	}
	var owner string // That of a lost record is unknown, and any recall counts.
	if err == nil {
		owner = string(v.Properties().Lookup(rocketmq.PropOwner))
	}
	covers := func(r Reference) bool {
		isDue := r.DueMs <= n.DueMs && n.DueMs <= r.UntilMs
		return n.Kind == Timer && isDue && s.Owners.MayDecide(string(r.Record), owner)
	}
	if slices.ContainsFunc(s.recalls[n.Key], covers) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d := s.Copiers[n.Kind](n, &v, s.topic)
	d.StoreHost = s.Journal.StoreHost()
	if err := rocketmq.Fit(&d, s.Journal.SegmentSize()); err != nil {
		return nil, errors.Join(journal.ErrLost, err)
	}
	returned := Reference{Kind: Returned, Topic: n.Topic, ID: id, Key: fingerprint(d.BornTimestamp, d.Body)}
	pair, noteErr := journal.Prepare(s.Queues, new(returned.Draft()))
	entry, err := s.Journal.Entry(&d)
	return append(pair, entry), cmp.Or(noteErr, err)
}
