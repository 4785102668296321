package workload

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// KeptTopic is also the name of KeptFlow.
	KeptTopic = "kept"
	// AbandonedTopic and NeighborTopic are those of CrowdingFlows.
	AbandonedTopic, NeighborTopic = "abandoned", "neighbor"
	keptQueues                    = 2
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

// CrowdingFlows returns two more kept flows. One has lost its reader, and fills the share with messages of a
// size. The reader of its neighbor keeps up, so that one must never be refused for the share.
func CrowdingFlows(size int) []Flow {
	return []Flow{
		{Name: AbandonedTopic, Kept: true, Size: size, Pause: 200 * time.Millisecond},
		{Name: NeighborTopic, Kept: true, Consumers: []Consumer{Prompt}, Pause: 500 * time.Millisecond},
	}
}

// mayExpire reports whether retention can be the reason for a breach. Nothing is kept for an audit.
func (b Breach) mayExpire() bool {
	return b.Message == nil || !b.Message.Flow.Kept || b.Consumer.Audits() != ""
}

// Slip is a wrong command that an operator soon takes back. It must cost KeptFlow no message.
type Slip struct {
	Name           string
	Make, TakeBack Command
	AgesLog        bool // While it is in force, every segment is old enough to be deleted.
}

// Command is something that an operator asks of the master at addr. It can be repeated.
type Command func(w *Workload, addr string) error

// Slips returns all slips, or only the named ones. They leave fileReservedTime at its default.
func Slips(names ...string) []Slip {
	usual := putKept(keptQueues, schema.KeepUnread, "true")
	reserve := func(hours string) Command { return putKept(keptQueues, schema.Reserve, hours) }
	return named([]Slip{
		{Name: "short-topic-retention", Make: reserve("1"), TakeBack: reserve("-1")},
		{Name: "fewer-queues", Make: putKept(1, schema.KeepUnread, "true"), TakeBack: usual},
		{Name: "rewind", Make: resetOwed(0), TakeBack: takeBackRewind},
		{Name: "not-kept", Make: putKept(keptQueues, schema.KeepUnread, "false"), TakeBack: usual},
		{Name: "wrong-reader", Make: putKept(keptQueues, schema.KeepFor, Prompt.group()), TakeBack: keepForAny},
		{Name: "skip", Make: pause(resetOwed(-1)), TakeBack: resume(takeBackSkip)},
		{Name: "unsubscribe", Make: pause(unsubscribe), TakeBack: resume(restore(owedSubject))},
		{Name: "delete-group", Make: pause(deleteOwed), TakeBack: resume(restore(owedSubject))},
		{Name: "delete-topic", Make: pause(deleteKept), TakeBack: resume(restore(adminext.TopicSubject + KeptTopic))},
		{Name: "short-retention", Make: reserveFiles("0"), TakeBack: reserveFiles("72"), AgesLog: true},
		{Name: "purge", Make: purge, TakeBack: reserveFiles("72"), AgesLog: true},
	}, names, func(s Slip) string { return s.Name })
}

func putKept(queues int32, attribute, value string) Command {
	return func(w *Workload, addr string) error {
		topic := newTopic(KeptTopic, queues, map[string]string{"+" + attribute: value})
		return w.cfg.Client.PutTopic(w.running, addr, topic)
	}
}

func reserveFiles(hours string) Command {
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

func resetOwed(timeMs int64) Command {
	return func(w *Workload, addr string) error {
		reset := adminclient.Reset{Group: Owed.group(), Topic: KeptTopic, Timestamp: timeMs, Force: true}
		_, err := w.cfg.Client.ResetOffsets(w.running, []adminclient.Broker{{Addr: addr}}, reset)
		return err
	}
}

func takeBackSkip(w *Workload, addr string) error {
	w.hasRewoundASkip.Store(true)
	return resetOwed(0)(w, addr)
}

func takeBackRewind(w *Workload, addr string) error {
	if w.hasRewoundASkip.Load() { // The broker may take the rewind for a repetition of that one, and would undo both.
		return nil
	}
	undo := adminext.Undo{Group: Owed.group(), Topic: KeptTopic, AllowExpired: true}
	last, err := w.cfg.Client.LastReset(w.running, addr, undo.Group, undo.Topic)
	if err != nil {
		return err
	}
	parts := []adminclient.BrokerReset{{Broker: adminclient.Broker{Addr: addr}, LastReset: last}}
	_, err = w.cfg.Client.UndoReset(w.running, parts, undo)
	return err
}

func keepForAny(w *Workload, addr string) error {
	// The removal of an attribute that is not there would be refused, so it is first set.
	if err := putKept(keptQueues, schema.KeepFor, Owed.group())(w, addr); err != nil {
		return err
	}
	topic := newTopic(KeptTopic, keptQueues, map[string]string{"-" + schema.KeepFor: ""})
	return w.cfg.Client.PutTopic(w.running, addr, topic)
}

// pause stops the clients of KeptFlow before a command, because they would create anew what it removes.
func pause(command Command) Command {
	return func(w *Workload, addr string) error {
		w.isKeptPaused.Store(true)
		for isBusy := true; isBusy && clock.Pause(w.running, pollPause); {
			isBusy = w.keptClients.Load() > 0
		}
		return command(w, addr)
	}
}

func resume(command Command) Command {
	return func(w *Workload, addr string) error {
		err := command(w, addr)
		w.isKeptPaused.Store(err != nil)
		return err
	}
}

// join counts a client of a flow until it calls leave. It calls yield between its requests, which waits
// while the flow is paused.
func (w *Workload) join(l *FlowLog) (yield, leave func()) {
	if l.Name != KeptTopic {
		return func() {}, func() {}
	}
	w.keptClients.Add(1)
	leave = func() { w.keptClients.Add(-1) }
	return func() {
		for w.isKeptPaused.Load() && w.running.Err() == nil {
			leave()
			clock.Pause(w.running, pollPause)
			w.keptClients.Add(1)
		}
	}, leave
}

const owedSubject = adminext.GroupSubject + string(Owed)

func unsubscribe(w *Workload, addr string) error {
	u := adminext.Unsubscription{Group: Owed.group(), Topic: KeptTopic}
	return w.cfg.Client.Do(w.running, addr, cluster.Request{Code: code.EndSubscription, Body: fastjson.Marshal(&u)})
}

func deleteOwed(w *Workload, addr string) error {
	return w.cfg.Client.DeleteGroup(w.running, addr, Owed.group(), true)
}

func deleteKept(w *Workload, addr string) error {
	h := &header.DeleteTopicRequest{Topic: KeptTopic}
	return w.cfg.Client.Do(w.running, addr, cluster.Request{Code: code.DeleteTopicInBroker, Header: h})
}

// restore undoes the last deletion of a subject that has removed offsets.
func restore(subject string) Command {
	return func(w *Workload, addr string) error {
		var list adminext.Deletions
		query := fastjson.Marshal(&adminext.DeletionQuery{Subject: subject})
		reply, err := w.cfg.Client.Call(w.running, addr, cluster.Request{Code: code.ListDeletions, Body: query})
		if err == nil {
			err = fastjson.UnmarshalTrusted(reply.Body, &list)
		}
		i := slices.IndexFunc(list.Deletions, func(d adminext.Deletion) bool { return d.Offsets > 0 })
		if i < 0 {
			return cmp.Or(err, fmt.Errorf("no deletion of %s is kept", subject))
		} else if list.Deletions[i].State == adminext.Restored {
			return nil
		}
		undo := fastjson.Marshal(&adminext.Restoration{Subject: subject, ID: list.Deletions[i].ID})
		err = w.cfg.Client.Do(w.running, addr, cluster.Request{Code: code.UndoDeletion, Body: undo})
		return cmp.Or(err, fmt.Errorf("%s is not listed as restored yet", subject))
	}
}
