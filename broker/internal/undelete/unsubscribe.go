package undelete

import (
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// Unsubscribe ends what a consumer group is owed of one topic, and blocks until that is confirmed. It fills in
// the answer. Its entry has the group as its subject. The group's recorded misses stay.
func (s *Service) Unsubscribe(u *adminext.Unsubscription) error {
	term := s.Journal.Active()
	if err := s.awaitDispatch(term); err != nil {
		return err
	}
	topic := s.Meta.Topic(u.Topic)
	u.Found = topic != nil && slices.Contains(s.Tables.Readers(u.Topic), u.Group)
	u.Messages = 0
	if err := s.checkUnsubscribe(u, topic); err != nil || !u.Found {
		return err
	}
	var c content
	var changes []state.Change
	for _, name := range append(s.Offsets.PopRetryTopics(u.Group, u.Topic), u.Topic) {
		changes = append(changes, state.Unsubscribe(u.Group, name))
		for _, p := range s.Progress(u.Group, name) {
			u.Messages += p.Remaining()
			if name != u.Topic { // Without an offset, a later subscription would get all retries again.
				changes = append(changes, state.OffsetPut(u.Group, name, p.QueueID, p.End))
				c.rows = append(c.rows, state.OffsetPut(u.Group, name, p.QueueID, p.Committed))
			}
		}
	}
	if u.DryRun {
		return nil
	}
	for _, row := range s.Tables.RowsOfTopic(u.Topic) {
		endsNote := note.Start.IsPutBy(row) || note.Pulled.IsPutBy(row) || note.Reset.IsPutBy(row)
		if group, subject, _ := strings.Cut(row.Group, "@"); endsNote && group == u.Group {
			changes = append(changes, state.NotePut(u.Topic, group, subject, ""))
			c.rows = append(c.rows, row)
		} else if isProgress(row) && row.Group == u.Group {
			c.rows = append(c.rows, row)
		}
	}
	e := &entry{subject: adminext.GroupSubject + u.Group}
	e.summary = summary{TimeMs: s.Clock.NowMs(), Exact: true, Topic: u.Topic}
	c.rows = s.Offsets.WithPositions(c.rows)
	c.rows = append(c.rows, s.saveLeases(e, c.rows)...)
	if err := s.write(term, s.finish(e, c)); err != nil {
		return err
	}
	s.Offsets.ForgetSubscription(u.Group, u.Topic)
	if err := s.commitFor(term, topic, changes); err != nil {
		return err
	}
	s.Removals.Record("offsets", removal.Command, "subscription ended",
		zap.String("group", u.Group), zap.String("topic", u.Topic), zap.Int64("messages", u.Messages))
	return nil
}

func (s *Service) checkUnsubscribe(u *adminext.Unsubscription, topic *body.TopicConfig) error {
	switch {
	case message.IsRetryTopic(u.Topic):
		return code.New(code.InvalidParameter, "retries have no subscription; castor consumer reset skips them")
	case rocketmq.IsLMQ(u.Topic) && !s.Meta.IsStored(u.Topic):
		skip := cmdline.Build("castor admin resetOffsetByTime -g %s -c PARENT -t %s -s now", u.Group, u.Topic)
		return code.New(code.InvalidParameter, "an LMQ has no subscription; `%v` skips its messages", skip)
	case topic != nil && schema.NamesReader(topic.Attributes, u.Group):
		remedy := cmdline.Build("castor topic update %s -keep-unread=false", u.Topic)
		if others := schema.KeptForOthers(topic.Attributes, u.Group); others != "" {
			remedy = cmdline.Build("castor topic update %s -keep-for %s", u.Topic, others)
		}
		return code.New(code.InvalidParameter, "%s keeps its messages for %s; first run `%v`", u.Topic, u.Group, remedy)
	case !u.Found:
		return nil
	case s.MayRead(u.Group, u.Topic):
		return code.New(code.InvalidParameter,
			"members of %s still ask for %s; stop them, or remove the topic from their subscriptions", u.Group, u.Topic)
	case s.Journal.Forked():
		return brokerapi.ErrNotMaster
	}
	return nil
}

// subscriptionObstacle is obstacle for the entry of Unsubscribe.
func (s *Service) subscriptionObstacle(e *entry) error {
	switch group := strings.TrimPrefix(e.subject, adminext.GroupSubject); {
	case s.Meta.Group(group) == nil || !s.isCurrent(e.Topic, e):
		return fmt.Errorf("%s or %s has been deleted since; restore that deletion first", group, e.Topic)
	case slices.Contains(s.Tables.Readers(e.Topic), group):
		return fmt.Errorf("%s reads %s again; castor consumer reset moves it back", group, e.Topic)
	}
	return nil
}

func (s *Service) undoUnsubscribe(term *journal.Term, p *plan) error {
	topic := s.Meta.Topic(p.Topic)
	rows := slices.DeleteFunc(p.content.rows, func(row state.Change) bool { return !s.applies(p, row) })
	if topic == nil {
		return meta.UnknownTopic(p.Topic)
	}
	return s.commitFor(term, topic, append(rows, p.done(0)))
}

func (s *Service) commitFor(term *journal.Term, topic *body.TopicConfig, changes []state.Change) error {
	skipped, err := s.Meta.CommitWhileCurrent(term, map[*body.TopicConfig][]state.Change{topic: changes})
	if skipped > 0 {
		return code.New(code.SystemBusy, "the topic %s has changed meanwhile; try again", topic.TopicName)
	}
	return err
}
