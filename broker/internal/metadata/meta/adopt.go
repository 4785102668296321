package meta

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// This file applies the entries of other broker groups. See shared.go for what they hold.

// Adopt merges news of topics, or of consumer groups, and applies them. No client has stored a message
// from the wall time idleSinceMs on. An error that wraps definition.ErrMalformed concerns only the names
// that it mentions.
//
// News can demand the deletion of a name's data, at a time that has been converted to this group's
// clock. This group may have been away, and clients may have used the name since. So it keeps:
//
//   - a topic that it has created after the command, or in which clients have stored a message since;
//   - the offsets of a consumer group that has consumed or retried such a message;
//   - protected topics.
//
// Data that was kept against a command is reported as a conflict. A command that is repeated then
// begins another generation, and so applies anew.
//
// Deletions are carried out together, with a few records and one registration. They come first, and
// the entries follow in a later record. After a crash between the two, the same news arrives again.
func (c *Catalog) Adopt(term *journal.Term, news []definition.News, idleSinceMs int64) error {
	var malformed error
	news = slices.DeleteFunc(news, func(n definition.News) bool {
		err := c.checkNews(n)
		if err != nil && malformed == nil {
			malformed = fmt.Errorf("%w (%.255q): %w", definition.ErrMalformed, n.Name, err)
		}
		return err != nil
	})
	if len(news) > 0 {
		defer c.deletions.TakeAll()()
	}
	recent := &recency{Catalog: c, untilMs: idleSinceMs, joins: len(c.deps.Definitions.Members()) == 0}
	var err error
	if len(news) > 0 && news[0].Kind == definition.Group {
		err = c.adoptGroups(term, news, recent)
	} else if len(news) > 0 {
		err = c.adoptTopics(term, news, recent)
	}
	if err != nil {
		return err
	}
	return malformed
}

func (c *Catalog) checkNews(n definition.News) (err error) {
	badGroup := n.Kind == definition.Group && !sharesGroup(n.Name)
	badTopic := n.Kind == definition.Topic && len(n.Name) > MaxNameLen
	if badGroup || badTopic {
		return errors.New("a reserved or overlong name cannot be shared between broker groups")
	}
	for _, e := range n.Entries {
		if e.Part == definition.Head && n.Kind == definition.Group {
			_, err = decodeGroup(n.Name, e)
		} else if e.Part == definition.Head {
			_, err = decodeTopic(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// heads returns the head of a name before and after its news.
func (c *Catalog) heads(n definition.News) (before, after definition.Entry) {
	f := c.deps.Definitions.Family(n.Kind, n.Name)
	before = f.Get(definition.Head)
	f.Merge(n.Entries...)
	return before, f.Get(definition.Head)
}

// obeysDeletion reports whether news demands the deletion of a topic, and nothing here speaks
// against it.
func (c *Catalog) obeysDeletion(topic string, before, after definition.Entry, recent *recency) bool {
	if !after.Purges(before) || !c.sharesTopic(topic) || !c.IsStored(topic) {
		return false
	}
	own := c.deps.Definitions.Family(definition.Topic, topic).Get(c.deps.Definitions.Self)
	usedSince := recent.createdSince(topic, own, after) ||
		recent.hasMessageSince(after.PurgedMs, c.WithPopRetries(topic)...)
	return !usedSince && c.CheckUnprotected(c.goingWith(topic)...) == nil
}

func (c *Catalog) adoptTopics(term *journal.Term, news []definition.News, recent *recency) error {
	var doomed []Deletion
	for _, n := range news {
		before, after := c.heads(n)
		if c.obeysDeletion(n.Name, before, after, recent) {
			d := c.deletionOf(n.Name)
			d.AdoptedMs = after.PurgedMs
			doomed = append(doomed, d)
		}
	}
	if err := c.delete(term, doomed, nil); err != nil {
		return err
	}
	var changed []string
	err := c.change(term, namesOf(news), func(b *definition.Batch) error {
		for _, n := range news {
			f := b.Family(definition.Topic, n.Name)
			t := c.mergeTopicNews(b, f, n.Entries, recent)
			if t == nil {
				b.Put(f)
				continue
			}
			b.Put(f, c.topicPut(t)...)
			// Routes depend on no other attribute that can change, so nothing waits for the name servers then.
			if t.Attributes[MessageTypeAttribute] != c.Topic(t.TopicName).Attributes[MessageTypeAttribute] {
				changed = append(changed, t.TopicName)
			}
		}
		return b.Commit()
	})
	c.notifyTopicsChanged(changed)
	return err
}

func namesOf(news []definition.News) (list []Entry) {
	for _, n := range news {
		list = append(list, Entry{Name: n.Name, IsGroup: n.Kind == definition.Group})
	}
	return list
}

// mergeTopicNews merges entries, and then makes this group's own part true again. It returns the topic if
// its attributes change.
func (c *Catalog) mergeTopicNews(
	b *definition.Batch, f *definition.Family, entries []definition.Entry, recent *recency,
) *body.TopicConfig {
	before := f.Get(definition.Head)
	own := f.Get(b.Writer)
	f.Merge(entries...)
	head := f.Get(definition.Head)
	t, stored := c.deps.Tables.Topic(f.Name)
	if !stored || !c.sharesTopic(f.Name) { // Another group's name can be that of a system topic here.
		if f.Get(b.Writer).Exists() {
			f.Delete(b.Writer, b.Stamp)
		}
		return nil
	}
	value := own.Value
	if head.Purges(before) && !recent.createdSince(f.Name, own, head) {
		value = kept
	} else if !own.Exists() {
		value = "0"
	}
	if value != kept {
		f.Suggest(definition.Head, topicDefinition{t.Attributes, c.QueueMapping(f.Name) != nil}.encode())
	}
	if now := f.Get(b.Writer); !now.Exists() || now.Value != value {
		f.Write(b.Writer, value, b.Stamp)
	}
	next, conflict := c.conform(f, t)
	if conflict != nil {
		c.suspectConflict(f.ID)
	}
	return next
}

// conform returns a topic with the attributes of its definition, or nil if it has them or cannot have them.
// The error describes a conflict.
func (c *Catalog) conform(f *definition.Family, t *body.TopicConfig) (*body.TopicConfig, error) {
	head := f.Get(definition.Head)
	remove := cmdline.Build("castor topic delete %s", t.TopicName)
	if f.Get(c.deps.Definitions.Self).Value == kept {
		keep := fmt.Sprintf("run `%v` to keep it", cmdline.Build("castor admin updateTopic -t %s -c %s --keep",
			t.TopicName, c.deps.Config().BrokerClusterName))
		if err := c.CheckUnprotected(t.TopicName); err != nil {
			unprotect := cmdline.Build("castor topic update %s -attribute deletion.protection=false", t.TopicName)
			return nil, fmt.Errorf("the topic was deleted for the cluster, but is protected here; %s, or `%v` and `%v`",
				keep, unprotect, remove)
		}
		return nil, fmt.Errorf("the topic has messages stored after its deletion; %s, or `%v`", keep, remove)
	}
	want, _ := decodeTopic(head)
	have := topicDefinition{t.Attributes, c.QueueMapping(t.TopicName) != nil}
	if have.kind() != want.kind() && c.holders(f) != nil {
		return nil, fmt.Errorf("the topic is %s here, and %s for the cluster; stop its producers, let its "+
			"consumers finish, save the output of `%v`, remove all its messages, timers and "+
			"offsets from every broker group with `%v`, and create it again",
			have.kind(), want.kind(), cmdline.Build("castor consume %s -json", t.TopicName), remove)
	}
	if !head.Decided() || have.kind() != want.kind() || maps.Equal(have.Attributes, want.Attributes) {
		return nil, nil
	}
	next := *t
	next.Attributes = map[string]string{}
	maps.Copy(next.Attributes, want.Attributes)
	if err := errors.Join(c.checkCompaction(&next), c.checkReserve(t, &next), c.checkKeepUnread(&next)); err != nil {
		return nil, fmt.Errorf("the topic cannot have the same attributes on this broker as on the others: %w; "+
			"correct this broker group's setting, or run `%s`", err, updateCommand(&next, t))
	}
	return &next, nil
}

// orderTime returns when the deletion was ordered that lies between two heads, as far as they tell.
func (c *Catalog) orderTime(before, after definition.Entry) int64 {
	switch {
	case after.Purges(before):
		return after.PurgedMs
	case after.Deleted():
		return after.Ms
	}
	return c.deps.Clock.NowMs()
}

func (c *Catalog) adoptGroups(term *journal.Term, news []definition.News, recent *recency) error {
	// spared has the consumer groups whose offsets are ordered to be deleted, and says whether they
	// stay.
	spared := map[string]bool{}
	doomed := newGroupBatch()
	for _, n := range news {
		if doomed.mustPrecede(n.Name, c.deps.Tables.OffsetsOfGroup(n.Name)) {
			if err := c.deleteGroups(term, doomed.list, nil); err != nil {
				return err
			}
			doomed = newGroupBatch()
		}
		before, after := c.heads(n)
		// A broker group that joins a cluster keeps its offsets. It also keeps the configuration of
		// a consumer group that the cluster has deleted and created again.
		purges := after.Purges(before) && !recent.joins
		keepsConfig := recent.joins && after.Exists()
		ends := after.Ends(before) && !keepsConfig
		if purges {
			retryTopics := c.retryTopicsOf(n.Name)
			spared[n.Name] = recent.hasMessageSince(after.PurgedMs, retryTopics...) ||
				recent.consumedSince(after.PurgedMs, n.Name) || c.CheckUnprotected(retryTopics...) != nil
			purges = !spared[n.Name]
		}
		hasData := len(c.deps.Tables.OffsetsOfGroup(n.Name)) > 0 || c.IsStored(message.RetryPrefix+n.Name)
		losesData := purges && hasData
		losesConfig := ends && c.Exists(Entry{n.Name, true})
		if losesData || losesConfig {
			d := c.deletionOfGroup(n.Name, purges)
			d.AdoptedMs = c.orderTime(before, after)
			doomed.add(d)
		}
	}
	if err := c.deleteGroups(term, doomed.list, nil); err != nil {
		return err
	}
	var changed []body.SubscriptionGroupConfig
	if err := c.change(term, namesOf(news), func(b *definition.Batch) error {
		changed = c.mergeGroupNews(b, news, spared)
		return b.Commit()
	}); err != nil {
		return err
	}
	return c.growRetryTopics(changed)
}

// mergeGroupNews merges entries, and returns the consumer groups that change with them.
func (c *Catalog) mergeGroupNews(
	b *definition.Batch, news []definition.News, spared map[string]bool,
) (changed []body.SubscriptionGroupConfig) {
	for _, n := range news {
		f := b.Family(definition.Group, n.Name)
		wasKept := f.Get(b.Writer).Exists()
		keeps, ordered := spared[f.Name]
		f.Merge(n.Entries...)
		if !ordered {
			keeps = wasKept
		}
		if keeps && !f.Get(b.Writer).Exists() {
			f.Write(b.Writer, kept, b.Stamp)
			c.suspectConflict(f.ID)
		}
		g, _ := decodeGroup(f.Name, f.Get(definition.Head))
		old, stored := c.deps.Tables.Group(f.Name)
		head := f.Get(definition.Head)
		isDefined := head.Exists() && head.Decided()
		isApplied := isDefined && stored && encodeGroup(old) == head.Value
		if !isDefined || isApplied {
			b.Put(f)
			continue
		}
		if stored {
			g = withPlacement(*g, old)
		}
		b.Put(f, c.groupPut(g)...)
		changed = append(changed, *g)
	}
	return changed
}
