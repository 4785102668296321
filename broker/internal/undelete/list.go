package undelete

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// List returns the deletions that a query selects, and whose subjects are visible.
func (s *Service) List(q adminext.DeletionQuery, visible func(subject string) bool) (adminext.Deletions, error) {
	var list adminext.Deletions
	kind, name, _ := strings.Cut(q.Subject, ":")
	if q.Subject != "" && kind+":" != adminext.TopicSubject && kind+":" != adminext.GroupSubject {
		return list, code.New(code.InvalidParameter, "%.300q names neither topics nor consumer groups", q.Subject)
	}
	var subject string
	if name != "" {
		subject = q.Subject
	}
	entries := slices.DeleteFunc(entriesOf(s.Tables.Kept(subject)), func(e *entry) bool {
		return e.TimeMs == 0 || !strings.HasPrefix(e.subject, q.Subject) || !visible(e.subject)
	})
	slices.SortStableFunc(entries, func(a, b *entry) int { return cmp.Compare(b.At, a.At) })
	list.Omitted = int64(max(len(entries)-adminext.MaxListedDeletions, 0))
	for _, e := range entries[:len(entries)-int(list.Omitted)] {
		list.Deletions = append(list.Deletions, s.describe(e, name != ""))
	}
	return list, nil
}

// expiresMs returns when a record expires that was stored at a time, or 0 if it never does.
func (s *Service) expiresMs(storedMs int64) int64 {
	c := s.Config()
	hours := c.FileReservedTime
	if c.ColdStorePath != "" {
		hours = c.ColdStoreReservedTime
	}
	if hours < 0 {
		return 0
	}
	return storedMs + int64(hours)*time.Hour.Milliseconds()
}

// describe returns the public form of an entry.
func (s *Service) describe(e *entry, detailed bool) adminext.Deletion {
	d := adminext.Deletion{
		Subject: e.subject, ID: e.id, Emptied: e.Emptied, State: adminext.Kept, TimeMs: e.TimeMs, Topic: e.Topic,
		Messages: e.Messages, Offsets: e.Offsets, RestoredMessages: e.RestoredMessages,
		WholeUntilMs: s.expiresMs(min(cmp.Or(e.OldestMs, e.TimeMs), e.TimeMs)), UntilMs: s.expiresMs(e.TimeMs),
	}
	if e.PartOf != "" {
		if first, err := s.find(e.subject, e.PartOf); err == nil && first.Restored == e.Restored {
			d.PartOf = e.PartOf
		}
	}
	if e.Lost > 0 {
		d.Losses = []string{
			fmt.Sprintf("%d pending messages have expired or are damaged, and count as missed.", e.Lost),
		}
	}
	if e.isFinished() {
		d.State = adminext.Restored
		return d
	}
	if j := s.running(e); j != nil {
		d.State = adminext.Restoring
		d.Percent = j.percent.Load()
	}
	if !detailed || e.Restored {
		return d
	}
	p, err := s.plan(e)
	if p != nil {
		d.Losses = s.losses(p)
	}
	if err != nil && d.State == adminext.Kept {
		_, d.InUse = errors.AsType[*meta.InUseError](err)
		d.Obstacle = err.Error()
	}
	return d
}

// losses says what a restoration does not bring back.
func (s *Service) losses(p *plan) (list []string) {
	hasOriginals := p.OldestMs > 0 || p.OldestAt > 0 // Unread messages may be left only as copies.
	if hasOriginals && p.OldestAt < s.Store.MinPhyOffset() {
		list = append(list, "The oldest messages have expired.")
	}
	for _, name := range p.otherTopics {
		list = append(list, fmt.Sprintf("The offsets in %s do not come back, because that topic has been deleted "+
			"since. They return if you restore that topic.", name))
	}
	if !p.Exact || p.LacksLeases {
		list = append(list, "POP and gRPC consumers may get acknowledged messages again.")
	}
	name, isTopic := strings.CutPrefix(p.subject, adminext.TopicSubject)
	if p.Topic != "" {
		return list
	}
	if !isTopic && p.Exact {
		return append(list, "Offsets in lite topics may not come back.")
	}
	if !isTopic {
		return append(list, "Retries that were still waiting for their delay, and offsets in lite topics, "+
			"may not come back.")
	}
	if len(s.namesakes(p)) > 0 || s.displaces(p) {
		list = append(list, "Messages that were sent to the name since are appended. "+
			"Consumers that were behind may get them twice.")
	}
	config, _ := s.Tables.Topic(name)
	if !p.Emptied && !p.Exact {
		list = append(list, "Timer messages, delayed messages and transactions that were pending do not come back.")
	}
	if !p.Emptied {
		config = p.configOf(name)
	}
	if config != nil && rocketmq.IsCompacted(config.Attributes) {
		list = append(list, "Keys whose last message is older than the log do not come back.")
	}
	if config != nil && config.Attributes[meta.MessageTypeAttribute] == "LITE" && !p.Emptied {
		list = append(list, "The messages come back in the queues of the topic, but its lite topics do not.")
	}
	return list
}

// isCurrent reports whether a topic is the one that had its name when an entry was made.
func (s *Service) isCurrent(topic string, e *entry) bool {
	return s.Meta.Topic(topic) != nil && s.Tables.Belongs(topic, e.At)
}

// wasNameReused reports whether an entry's name was created and deleted again after that entry.
func (s *Service) wasNameReused(e *entry) bool {
	return slices.ContainsFunc(entriesOf(s.Tables.Kept(e.subject)), func(other *entry) bool {
		return other.At > e.At && !other.Emptied && other.Topic == ""
	})
}

// hasMovedOn reports whether a row would overwrite another offset that its consumer group has now.
func (s *Service) hasMovedOn(row state.Change) bool {
	current, ok := s.Tables.Offset(row.Group, row.Topic, row.QueueID)
	return row.Kind == state.KindOffsetPut && ok && current != row.Offset
}
