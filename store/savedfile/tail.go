package savedfile

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/jsonline"
	"github.com/castor-mq/castor/message"
)

// Log is the part of a CommitLog that a Tail reads.
type Log interface {
	Min() int64
	End() int64
	Scan(from, to int64, f func(offset int64, v *message.View) error) (int64, error)
	NextValid(offset int64) int64
	ZeroFrom(offset int64) bool
}

// Tail saves what applications have sent to the end of a log that the broker group has left behind. It leaves out
// the records that brokers derive from earlier ones, such as retries and due timers: the group lacks their
// progress too, and so derives them again.
type Tail struct {
	// Half messages must not be sent until their producers have decided, so they have their own file.
	Sent, Undecided File
	// Damaged counts the places at which the log was unreadable.
	Damaged int

	group   string
	delayOf func(level int) time.Duration
	// decided has the log offsets of the timers that were recalled, and of the transactions that have ended.
	decided map[int64]bool
}

// NewTail returns the tail of a broker group's log, whose files will be in a folder.
func NewTail(fsys vfs.FS, dir, group string, delayOf func(level int) time.Duration) *Tail {
	now := time.Now()
	isTaken := func(kind string) bool {
		_, err := fsys.Stat(filepath.Join(dir, Name(kind, now)))
		return err == nil
	}
	for isTaken(Saved) || isTaken(Undecided) { // A replica can cut its log several times within a second.
		now = now.Add(time.Second)
	}
	return &Tail{
		group: group, delayOf: delayOf, decided: map[int64]bool{},
		Sent:      File{fs: fsys, Path: filepath.Join(dir, Name(Saved, now))},
		Undecided: File{fs: fsys, Path: filepath.Join(dir, Name(Undecided, now))},
	}
}

// Save writes and syncs the files. After an error there are none.
func (t *Tail) Save(ctx context.Context, log Log, from int64) error {
	err := t.scan(ctx, log, from, t.noteDecision)
	if err == nil {
		err = t.scan(ctx, log, from, t.write)
	}
	err = errors.Join(err, t.Sent.close(), t.Undecided.close())
	if err == nil {
		err = errors.Join(t.Sent.publish(), t.Undecided.publish())
	}
	if err != nil {
		t.Sent.remove()
		t.Undecided.remove()
	}
	return err
}

// Paths returns the files that were written.
func (t *Tail) Paths() (list []string) {
	for _, f := range []*File{&t.Sent, &t.Undecided} {
		if f.Exists() {
			list = append(list, f.Path)
		}
	}
	return list
}

// scan visits the intact records from an offset on, and counts the damaged places that it passes.
func (t *Tail) scan(ctx context.Context, log Log, from int64, visit func(*message.View) error) error {
	t.Damaged = 0
	for at := max(from, log.Min()); 0 <= at && at < log.End(); at = log.NextValid(at) {
		var failure, err error
		at, err = log.Scan(at, log.End(), func(offset int64, v *message.View) error {
			if err := v.Verify(offset); err != nil {
				return err
			}
			failure = errors.Join(ctx.Err(), visit(v))
			return failure
		})
		if _, isOfDisk := errors.AsType[syscall.Errno](err); isOfDisk || failure != nil {
			return err
		}
		if at < log.End() && !log.ZeroFrom(at) {
			t.Damaged++
		}
	}
	return nil
}

func (t *Tail) noteDecision(v *message.View) error {
	mark := rocketmq.MarkOf(v)
	topic := string(v.Topic())
	isCommit := v.SysFlag()&message.FlagTransactionMask == message.FlagCommit && mark.Kind == rocketmq.MarkTransaction
	isRecall := topic == rocketmq.StateTopic && mark.Kind == rocketmq.MarkTimer
	switch {
	case isCommit, isRecall:
		t.decided[mark.Value] = true
	case topic == rocketmq.OpTopic && string(v.Properties().Lookup(message.PropTags)) == rocketmq.OpEnd:
		for text := range strings.SplitSeq(string(v.Body()), ",") {
			if id, err := strconv.ParseInt(text, 10, 64); err == nil {
				t.decided[id] = true
			}
		}
	}
	return nil
}

// isDerived reports whether a record stands for an earlier one. A commit does not, because only its producer
// could repeat it.
func isDerived(v *message.View) bool {
	switch mark := rocketmq.MarkOf(v); mark.Kind {
	case rocketmq.MarkTransaction:
		return mark.Value != 0 && v.SysFlag()&message.FlagTransactionMask != message.FlagCommit
	case rocketmq.MarkDelay, rocketmq.MarkTimer, rocketmq.MarkOrigin:
		return mark.Value != rocketmq.NoOrigin
	}
	return false
}

func (t *Tail) write(v *message.View) error {
	// A message that is saved for the second time keeps the place that it had the first time, by which it is known.
	o := jsonline.Origin{Topic: string(v.Topic()), Broker: t.group, Queue: v.QueueID(), Place: rocketmq.PlaceOf(v)}
	file := &t.Sent
	switch o.Topic {
	case rocketmq.HalfTopic:
		file = &t.Undecided
	case rocketmq.TimerTopic:
		outMs, _ := strconv.ParseInt(string(v.Properties().Lookup(message.PropTimerOutMs)), 10, 64)
		o.DueMs = outMs + 1
	case rocketmq.ScheduleTopic:
		o.DueMs = v.StoreTimestamp() + t.delayOf(int(o.Queue)+1).Milliseconds()
	}
	if rocketmq.TopicIs(o.Topic, rocketmq.Staging) {
		o.Topic = string(v.Properties().Lookup(message.PropRealTopic))
		o.Queue = rocketmq.DestinationQueue(v.Properties())
	}
	isApplications := !rocketmq.TopicIs(o.Topic, rocketmq.System) && !rocketmq.IsGroupTopic(o.Topic)
	if !isApplications || isDerived(v) || t.decided[v.PhyOffset()] {
		return nil
	}
	line, _ := jsonline.Format(v, o, time.UTC) // The line has the body as it is stored.
	return file.add(o.Topic, line)
}
