package hostcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cli/clustercmd"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/storage/savedfile"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// tail saves what applications have sent to the end of a log that the broker group has left behind. It leaves out
// the records that brokers derive from earlier ones, such as retries and due timers: the group lacks their
// progress too, and so derives them again.
type tail struct {
	group  string
	levels []time.Duration
	// decided has the log offsets of the timers that were recalled, and of the transactions that have ended.
	decided map[int64]bool
	// Half messages must not be sent until their producers have decided, so they have their own file.
	sent, undecided savedFile
	damaged         int
}

// savedFile is created with its first line.
type savedFile struct {
	path   string
	file   *os.File
	out    *bufio.Writer
	topics map[string]int
}

func newTail(group string, levels []time.Duration, dir string) *tail {
	now := time.Now()
	file := func(kind string) savedFile {
		return savedFile{path: filepath.Join(dir, savedfile.Name(kind, now)), topics: map[string]int{}}
	}
	return &tail{
		group: group, levels: levels, decided: map[int64]bool{},
		sent: file(savedfile.Saved), undecided: file(savedfile.Undecided),
	}
}

// save writes and syncs the files. After an error there are none.
func (t *tail) save(ctx context.Context, log *commitlog.Log, from int64) error {
	err := t.scan(ctx, log, from, t.noteDecision)
	if err == nil {
		err = t.scan(ctx, log, from, t.write)
	}
	if err = errors.Join(err, t.sent.close(), t.undecided.close()); err != nil {
		t.sent.remove()
		t.undecided.remove()
	}
	return err
}

// scan visits the intact records from an offset on, and counts the damaged places that it passes.
func (t *tail) scan(ctx context.Context, log *commitlog.Log, from int64, visit func(*message.View) error) error {
	t.damaged = 0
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
			t.damaged++
		}
	}
	return nil
}

func (t *tail) noteDecision(v *message.View) error {
	mark := rocketmq.MarkOf(v)
	isCommit := v.SysFlag()&message.FlagTransactionMask == message.FlagCommit
	switch topic := string(v.Topic()); {
	case isCommit && mark.Kind == rocketmq.MarkTransaction, topic == state.Topic && mark.Kind == rocketmq.MarkTimer:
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

func (t *tail) write(v *message.View) error {
	m := &adminclient.Message{Record: *v, Properties: v.Properties().Map()}
	q := adminclient.Queue{}
	q.Topic = m.Topic()
	q.BrokerName = t.group
	q.QueueID = v.QueueID()
	file := &t.sent
	switch q.Topic {
	case rocketmq.HalfTopic:
		file = &t.undecided
	case rocketmq.TimerTopic:
		outMs, _ := strconv.ParseInt(m.Properties[message.PropTimerOutMs], 10, 64) // The broker has written it.
		m.Properties[message.PropTimerDeliverMs] = strconv.FormatInt(outMs+1, 10)
	case rocketmq.ScheduleTopic:
		delay := t.levels[min(int(q.QueueID), len(t.levels)-1)]
		m.Properties[message.PropTimerDeliverMs] = strconv.FormatInt(v.StoreTimestamp()+delay.Milliseconds(), 10)
	}
	if rocketmq.TopicIs(q.Topic, rocketmq.Staging) {
		q.Topic = m.Properties[message.PropRealTopic]
		q.QueueID = rocketmq.DestinationQueue(v.Properties())
	}
	isApplications := !rocketmq.TopicIs(q.Topic, rocketmq.System) && !rocketmq.IsGroupTopic(q.Topic)
	if !isApplications || isDerived(v) || t.decided[v.PhyOffset()] {
		return nil
	}
	return file.add(q.Topic, clustercmd.FormatSavedLine(m, q))
}

func (f *savedFile) add(topic string, line []byte) (err error) {
	if f.file == nil {
		f.file, err = os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		f.out = bufio.NewWriter(f.file)
	}
	f.topics[topic]++
	_, err = f.out.Write(line)
	return err
}

func (f *savedFile) close() error {
	if f.file == nil {
		return nil
	}
	return errors.Join(f.out.Flush(), f.file.Sync(), f.file.Close(), vfs.OS{}.SyncDir(filepath.Dir(f.path)))
}

func (f *savedFile) remove() {
	if f.file != nil {
		_ = os.Remove(f.path) // The store still has the messages.
	}
}

func (f *savedFile) String() string {
	var counts []string
	for _, topic := range slices.Sorted(maps.Keys(f.topics)) {
		counts = append(counts, fmt.Sprintf("%d of %s", f.topics[topic], topic))
	}
	return fmt.Sprintf("%s: %s", f.path, strings.Join(counts, ", "))
}

// paths returns the files that were written.
func (t *tail) paths() (list []string) {
	for _, f := range []*savedFile{&t.sent, &t.undecided} {
		if f.file != nil {
			list = append(list, f.path)
		}
	}
	return list
}

func (t *tail) summary(from int64) string {
	text := "This store has no message to send that the revived site lacks."
	if t.sent.file != nil && from == unknownFork {
		text = fmt.Sprintf("The end of the shared log is unknown, so all messages of this store are in %v.\n"+
			"castor site resend leaves out those that the cluster still has, but sends those that have expired there. "+
			"Prefer the file of another host of this site.", &t.sent)
	} else if t.sent.file != nil {
		text = fmt.Sprintf("The messages that the revived site lacks are in %v.", &t.sent)
	}
	if t.undecided.file != nil {
		text += fmt.Sprintf("\nThe half messages of open transactions are in %v.", &t.undecided)
	}
	if t.damaged > 0 {
		text += fmt.Sprintf("\nWarning: the log was unreadable in %d places. The file of another host may have those "+
			"messages.", t.damaged)
	}
	return text
}
