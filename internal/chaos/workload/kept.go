package workload

import (
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// KeptTopic is also the name of KeptFlow.
	KeptTopic  = "kept"
	keptQueues = 2
	// UntilStop is a lag that outlasts every run.
	UntilStop = 365 * 24 * time.Hour
)

// KeptFlow returns a flow with keep.unread. One of its two consumer groups stays behind by the lag.
// It needs format level 6, and proves something only in a run whose retention deletes segments.
func KeptFlow(lag time.Duration) Flow {
	return Flow{
		Name: KeptTopic, Kept: true, Consumers: []Consumer{Owed, Prompt}, Lag: lag, Queues: keptQueues,
		Pause: 200 * time.Millisecond,
	}
}

// mayExpire reports whether retention can be the reason for a breach. Nothing is kept for an audit.
func (b Breach) mayExpire() bool {
	return b.Message == nil || !b.Message.Flow.Kept || b.Consumer.Audits() != ""
}

// Slip is a wrong order that an operator soon takes back. It must cost KeptFlow no message.
type Slip struct {
	Name           string
	Make, TakeBack Order
	AgesLog        bool // While it is in force, every segment is old enough to be deleted.
}

// Order is something that an operator asks of the master at addr. It can be repeated.
type Order func(w *Workload, addr string) error

// Slips returns all slips, or only the named ones. They leave fileReservedTime at its default.
func Slips(names ...string) []Slip {
	usual := putKept(keptQueues, schema.KeepUnread, "true")
	reserve := func(hours string) Order { return putKept(keptQueues, schema.Reserve, hours) }
	return named([]Slip{
		{Name: "short-topic-retention", Make: reserve("1"), TakeBack: reserve("-1")},
		{Name: "fewer-queues", Make: putKept(1, schema.KeepUnread, "true"), TakeBack: usual},
		{Name: "rewind", Make: resetOwed(0), TakeBack: undoReset},
		{Name: "short-retention", Make: reserveFiles("0"), TakeBack: reserveFiles("72"), AgesLog: true},
		{Name: "purge", Make: purge, TakeBack: reserveFiles("72"), AgesLog: true},
	}, names, func(s Slip) string { return s.Name })
}

func putKept(queues int32, attribute, value string) Order {
	return func(w *Workload, addr string) error {
		topic := newTopic(KeptTopic, queues, map[string]string{"+" + attribute: value})
		return w.cfg.Client.PutTopic(w.running, addr, topic)
	}
}

func reserveFiles(hours string) Order {
	return func(w *Workload, addr string) error {
		_, err := w.cfg.Client.UpdateBrokerConfig(w.running, addr, "fileReservedTime", hours)
		return err
	}
}

// purge deletes all complete segments. That has no grace, so other topics lose their backlog.
func purge(w *Workload, addr string) error {
	if err := reserveFiles("0")(w, addr); err != nil {
		return err
	}
	return w.cfg.Client.Do(w.running, addr, cluster.Request{Code: code.DeleteExpiredCommitLog})
}

func resetOwed(timeMs int64) Order {
	return func(w *Workload, addr string) error {
		reset := adminclient.Reset{Group: Owed.group(), Topic: KeptTopic, Timestamp: timeMs, Force: true}
		_, err := w.cfg.Client.ResetOffsets(w.running, []adminclient.Broker{{Addr: addr}}, reset)
		return err
	}
}

func undoReset(w *Workload, addr string) error {
	undo := adminext.Undo{Group: Owed.group(), Topic: KeptTopic, AllowExpired: true}
	last, err := w.cfg.Client.LastReset(w.running, addr, undo.Group, undo.Topic)
	if err != nil {
		return err
	}
	parts := []adminclient.BrokerReset{{Broker: adminclient.Broker{Addr: addr}, LastReset: last}}
	_, err = w.cfg.Client.UndoReset(w.running, parts, undo)
	return err
}
