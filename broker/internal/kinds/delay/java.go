package delay

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// exportBatchBytes bounds what an export appends before it waits for the disk.
const exportBatchBytes = 4 << 20

// JavaConverter implements store.JavaConverter. It must precede the converter of the timers.
type JavaConverter struct {
	Kept     *waiting.Table
	Progress *Progress
	// HasTimers is the value of timerWheelEnable.
	HasTimers bool
}

// ImportJava does nothing, because a Java broker keeps its delay levels in the same form.
func (JavaConverter) ImportJava(*store.Store) error { return nil }

// ExportJava turns the messages that are left only as copies into timers, because a Java broker
// reads no copies. At the end of their level they would wait for a second full delay.
func (c JavaConverter) ExportJava(s *store.Store, dir string) error {
	topic := s.Queues.Topic(store.ScheduleTopic)
	if topic == nil {
		return nil
	}
	for _, q := range topic.Queues() {
		level := levelOf(q.ID)
		from, _ := s.State.DelayOffset(level)
		if err := c.Kept.EachOnlyCopy(s, q, from, func(v *message.View, dueMs int64) error {
			if v.PhyOffset() < c.Progress.deliveredBelow(level) {
				return nil
			}
			if err := c.checkTarget(s, dir); err != nil {
				return err
			}
			return replaceWithTimer(s, v, dueMs)
		}); err != nil {
			return fmt.Errorf("export the messages of delay level %d whose segments are deleted: %w", level, err)
		}
	}
	return nil
}

// checkTarget returns an error unless the Java broker will find timers.
func (c JavaConverter) checkTarget(s *store.Store, dir string) error {
	target, targetErr := filepath.Abs(dir)
	own, ownErr := filepath.Abs(s.Dir("config"))
	switch {
	case !c.HasTimers:
		return errors.New("they can only become timer messages; set timerWheelEnable=true, or deliver them first")
	case target != own:
		return errors.New("they can be converted only in the store's own directory: export without -to")
	}
	return errors.Join(targetErr, ownErr)
}

// replaceWithTimer appends a timer for a delayed message, and then moves the cursor of its level
// past it.
func replaceWithTimer(s *store.Store, v *message.View, dueMs int64) error {
	d := rocketmq.DelayDelivery.Draft(v, v.StoreHost(), nil)
	d.Topic = rocketmq.TimerTopic
	d.Properties = message.AppendProp(d.Properties, message.PropTimerOutMs, strconv.FormatInt(dueMs-1, 10))
	rocketmq.MarkTimer.Set(&d, rocketmq.NoOrigin)
	rocketmq.MakeRoom(&d)
	entries, err := journal.Prepare(s.Queues, &d)
	if err == nil {
		err = s.AppendCopies(entries)
	}
	if err == nil {
		err = s.ProposeBody(state.Append(nil, state.DelayOffsetPut(levelOf(v.QueueID()), v.QueueOffset()+1)), nil)
	}
	if err != nil || s.Log.Appended()-s.Dispatched() < exportBatchBytes {
		return err
	}
	return s.AwaitDispatch(context.Background())
}
