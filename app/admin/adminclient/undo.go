package adminclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// sameResetWithin bounds the time between the parts of one reset. Its id can recur, as that of a skip does.
const sameResetWithin = 10 * time.Minute

// BrokerReset is the part of an offset reset on one broker group.
type BrokerReset struct {
	Broker Broker
	adminext.LastReset
}

// LastReset returns the last offset reset of a consumer group in a topic on one broker group.
func (c *Client) LastReset(ctx context.Context, addr, group, topic string) (adminext.LastReset, error) {
	u := adminext.Undo{Group: group, Topic: topic}
	req := request{Code: code.GetLastReset, Body: fastjson.Marshal(&u)}
	return decodeValue[adminext.LastReset](c.Call(ctx, addr, req))
}

// SplitUndoable takes the neighbors that cannot undo a reset out of some brokers, and returns their names.
func (c *Client) SplitUndoable(
	ctx context.Context, brokers []Broker, group, topic string,
) (undoable []Broker, final []string) {
	for _, b := range brokers {
		if c.IsNeighbor(b) {
			if _, err := c.LastReset(ctx, b.Addr, group, topic); Code(err) == code.RequestCodeNotSupported {
				final = append(final, b.Name)
				continue
			}
		}
		undoable = append(undoable, b)
	}
	return undoable, final
}

// PlanUndo returns the parts of the last reset that are not undone yet. It fails unless all brokers
// have answered, and all parts can be undone.
func (c *Client) PlanUndo(ctx context.Context, brokers []Broker, u adminext.Undo) ([]BrokerReset, error) {
	var all []BrokerReset
	err := ForEachMaster(WithoutStandbys(brokers), func(b Broker) error {
		last, err := c.LastReset(ctx, b.Addr, u.Group, u.Topic)
		if Code(err) == code.RequestCodeNotSupported {
			return fmt.Errorf("%s keeps no old offsets from before a reset; that needs Castor", b.Name)
		}
		all = append(all, BrokerReset{b, last})
		return err
	})
	if err != nil {
		return nil, err
	}
	return planUndo(all, u)
}

// planUndo selects the parts of the newest reset. A group that it has not reached may have an older one.
func planUndo(all []BrokerReset, u adminext.Undo) (parts []BrokerReset, _ error) {
	var newest adminext.LastReset
	recreated := false
	undone := false
	expired := int64(0)
	for _, r := range all {
		recreated = recreated || r.Recreated
		isNewer := newest.ID == "" || r.TimeMs > newest.TimeMs
		if r.ID != "" && isNewer {
			newest = r.LastReset
		}
	}
	for _, r := range all {
		if r.ID != newest.ID || newest.TimeMs-r.TimeMs > sameResetWithin.Milliseconds() {
			continue
		}
		undone = undone || r.Undone
		if !r.Undone && len(r.Queues) > 0 {
			parts = append(parts, r)
			expired = expired + r.Expired()
		}
	}
	switch {
	case newest.ID == "" && recreated:
		return nil, fmt.Errorf("nothing to undo: the topic %s was deleted and created again, and %s has had no reset "+
			"in it since", u.Topic, u.Group)
	case newest.ID == "":
		return nil, fmt.Errorf("nothing to undo: no reset of %s in %s is known", u.Group, u.Topic)
	case len(parts) == 0 && undone:
		return nil, fmt.Errorf("nothing to undo: the last reset of %s in %s is undone already", u.Group, u.Topic)
	case len(parts) == 0:
		return nil, fmt.Errorf("nothing to undo: %s had no offsets in %s before its last reset", u.Group, u.Topic)
	case expired > 0 && !u.AllowExpired:
		return nil, fmt.Errorf("%w: %d messages are gone", ErrOffsetsExpired, expired)
	}
	return parts, nil
}

// ErrOffsetsExpired is wrapped by the refusal to undo a reset without adminext.Undo.AllowExpired.
var ErrOffsetsExpired = errors.New("cannot undo the offset reset: the consumer group's old offsets have expired")

// UndoReset undoes the parts of PlanUndo, and returns those that it has undone, also if some brokers fail.
func (c *Client) UndoReset(ctx context.Context, parts []BrokerReset, u adminext.Undo) (done []BrokerReset, _ error) {
	undo := func(p BrokerReset) (adminext.LastReset, error) {
		u.ID = p.ID
		req := request{Code: code.UndoReset, Body: fastjson.Marshal(&u)}
		return decodeValue[adminext.LastReset](c.Call(ctx, p.Broker.Addr, req))
	}
	err := ForEach(parts, func(p BrokerReset) error {
		last, err := undo(p)
		if err == nil {
			done = append(done, BrokerReset{p.Broker, last})
		}
		return err
	})
	// The owner of a static queue remembers what the previous owners have said, so it is told again after them.
	if err == nil && slices.ContainsFunc(parts, func(p BrokerReset) bool { return p.Broker.Static }) {
		err = ForEach(parts, func(p BrokerReset) error {
			_, err := undo(p)
			return err
		})
	}
	return done, err
}

// UndoMoves returns the effect of undoing the parts of a reset in a topic.
func UndoMoves(parts []BrokerReset, topic string) (moves []OffsetMove) {
	for _, p := range parts {
		for _, q := range p.Queues {
			moves = append(moves, OffsetMove{
				Queue: p.Broker.Queue(topic, q.QueueID), From: max(q.Current, q.Min), To: max(q.Old, q.Min),
			})
		}
	}
	return moves
}
