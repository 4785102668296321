package coldtier

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/internal/units"
)

// Search finds the messages of one topic in the log of the group, wherever its segments are: in the
// local log, in cold storage or on other replicas. It is not safe for concurrent use.
type Search struct {
	log   archivedLog
	topic string
}

// NewSearch returns a search for the messages of a topic.
func (t *Tier) NewSearch(topic string) *Search {
	return &Search{log: archivedLog{Tier: t, topics: map[string]*hashedTopic{}}, topic: topic}
}

// Step calls found for the next messages in [at, end), in log order, and returns the offset at which
// the search goes on. at and end are boundaries of records. Step passes over what has expired or was
// given up. After an error it can be repeated.
func (s *Search) Step(ctx context.Context, at, end int64, found func(*cold.Entry)) (next int64, err error) {
	t := s.log.Tier
	var records []byte
	switch segment := t.Catalog().Find(at); {
	case at >= t.Log.Min():
		records, next, err = t.Repairs.ReadAroundDamage(s.log.buf, at, end)
		if err != nil && at >= t.Log.Min() && t.Repairs.GivesUp(at, err) {
			return next, nil
		}
		s.log.buf = records
	case segment != nil:
		return segment.End, s.searchObject(ctx, segment, at, end, found)
	case t.Lacks(at):
		records, err = t.Repairs.FromPeer(ctx, at, int(min(fetchBytes, end-at)))
		next = at + int64(len(records))
	default:
		return max(t.Log.SegmentBase(at)+t.Log.SegmentSize(), t.MinPhyOffset()), nil
	}
	if err != nil {
		return at, fmt.Errorf("read the log at offset %d: %w", at, err)
	}
	var v message.View
	for rest := records; v.Parse(rest) == nil && v.PhyOffset() < end; rest = rest[v.Size():] { // A blank ends them.
		if string(v.Topic()) == s.topic && units.IsQueued(&v) {
			found(s.log.describe(&v))
		}
	}
	return next, nil
}

// searchObject reads only the summary of a cold segment, which describes each of its messages.
func (s *Search) searchObject(
	ctx context.Context, segment *cold.Segment, from, end int64, found func(*cold.Entry),
) error {
	summary, err := s.log.Reader.Summary(ctx, segment)
	if err != nil {
		return fmt.Errorf("read the cold segment at offset %d: %w", segment.Base, err)
	}
	return segment.EachEntry(summary, func(e *cold.Entry) error {
		if e.Queue.Topic == s.topic && from <= e.Phy && e.Phy < end {
			found(e)
		}
		return nil
	})
}
