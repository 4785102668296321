package adminclient

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// Update is a change of the settings of one broker group.
type Update struct {
	Have    *Settings
	Want    map[Key]any // The settings to write. Each replaces that of Have, with its attributes, rules or limits.
	Offsets []FirstOffset
	// Closed selects the topics that keep their present permission, or get none. It may be nil.
	Closed func(topic string) bool
	// Warn receives a broker's warning about a user. Several calls may run at once.
	Warn func(Key, string)
}

// FirstOffset is a queue that a consumer group is to read from its beginning, or from Offset.
type FirstOffset struct {
	Subscription
	QueueID int32
	Offset  int64
}

// WriteSettings makes an update on the group's master, and stops at the first failure.
//
// A topic brings clients to the group, so it comes after all that they depend on. Offsets and
// request modes need their topic, which therefore first gets only its read queues.
func (c *Client) WriteSettings(ctx context.Context, u Update) error {
	keys := map[Kind][]Key{}
	for _, key := range SortedKeys(u.Want) {
		keys[key.Kind] = append(keys[key.Kind], key)
	}
	first, last := u.topics(keys)
	var groups []body.SubscriptionGroupConfig
	for _, key := range keys[KindGroup] {
		old, _ := u.Have.Values[key].(body.SubscriptionGroupConfig)
		g := u.Want[key].(body.SubscriptionGroupConfig)
		g.Attributes = AttributeChanges(old.Attributes, g.Attributes)
		groups = append(groups, g)
	}
	addr := u.Have.Addr
	singly := func(kind Kind) func() error {
		return func() error {
			return UntilFailure(ctx, keys[kind], func(ctx context.Context, key Key) error {
				if err := c.putSetting(ctx, &u, key); err != nil {
					return fmt.Errorf("%s: %w", key, err)
				}
				return nil
			})
		}
	}
	for _, step := range []struct {
		what string
		run  func() error
	}{
		{"users", singly(KindUser)},
		{"rules", singly(KindRules)},
		{"quotas", singly(KindQuota)},
		{"consumer groups", func() error { return c.PutGroups(ctx, addr, groups) }},
		{"read bans", singly(KindBan)},
		{"topics", func() error { return c.PutTopics(ctx, addr, first) }},
		{"request modes", singly(KindMode)},
		{"consumer offsets", func() error { return c.CommitFirstOffsets(ctx, addr, u.Offsets) }},
		{"topics", func() error { return c.PutTopics(ctx, addr, last) }},
	} {
		if err := step.run(); err != nil {
			return fmt.Errorf("cannot write the %s to the broker: %w", step.what, err)
		}
	}
	return nil
}

// topics returns the requests for the topics that must exist before they open, and for those that open.
func (u *Update) topics(keys map[Kind][]Key) (first, last []body.TopicConfig) {
	early := map[string]bool{}
	for _, o := range u.Offsets {
		early[o.Topic] = true
	}
	for _, key := range keys[KindMode] {
		early[key.Topic] = true
	}
	for _, key := range keys[KindTopic] {
		topic := u.Want[key].(body.TopicConfig)
		old, _ := u.Have.Topic(key.Name)
		topic.Attributes = AttributeChanges(old.Attributes, topic.Attributes)
		closed := topic
		closed.Perm = old.Perm
		if u.Closed != nil && u.Closed(key.Name) {
			first = append(first, closed)
			continue
		}
		if early[key.Name] {
			closed.WriteQueueNums = min(old.WriteQueueNums, topic.WriteQueueNums)
			topic.Attributes = nil
			first = append(first, closed)
		}
		last = append(last, topic)
	}
	return first, last
}

// CommitFirstOffsets makes consumer groups start at the beginning of some queues of a master.
func (c *Client) CommitFirstOffsets(ctx context.Context, addr string, offsets []FirstOffset) error {
	return UntilFailure(ctx, offsets, func(ctx context.Context, o FirstOffset) error {
		return c.CommitOffset(ctx, Broker{Addr: addr}.Queue(o.Topic, o.QueueID), o.Group, o.Offset)
	})
}

// putSetting writes one setting of an update.
func (c *Client) putSetting(ctx context.Context, u *Update, key Key) error {
	addr := u.Have.Addr
	have := u.Have.Values[key]
	switch want := u.Want[key].(type) {
	case body.UserInfo:
		if have == nil {
			return c.CreateUser(ctx, addr, want)
		}
		warning, err := c.UpdateUser(ctx, addr, want)
		if warning != "" {
			u.Warn(key, warning)
		}
		return err
	case body.AclInfo:
		old, _ := have.(body.AclInfo)
		return c.replaceRules(ctx, addr, old, want)
	case adminext.Quota:
		old, _ := have.(adminext.Quota)
		limits := map[string]int64{}
		for kind := range old.Limits {
			limits[kind] = 0
		}
		maps.Copy(limits, want.Limits)
		return c.UpdateQuotas(ctx, addr, adminext.Quota{Subject: want.Subject, Limits: limits})
	}
	return c.PutConsumerSetting(ctx, addr, u.Want[key])
}

// replaceRules deletes last, so that the user is never without the rules that stay.
func (c *Client) replaceRules(ctx context.Context, addr string, have, want body.AclInfo) error {
	rules := func(acl body.AclInfo) (list []header.DeleteAclRequest) {
		for _, p := range acl.Policies {
			for _, e := range p.Entries {
				list = append(list, header.DeleteAclRequest{
					Subject: acl.Subject, PolicyType: p.PolicyType, Resource: e.Resource,
				})
			}
		}
		return list
	}
	var err error
	kept := rules(want)
	if len(kept) > 0 {
		err = c.CreateACL(ctx, addr, want)
	}
	for _, rule := range rules(have) {
		if err == nil && !slices.Contains(kept, rule) {
			err = c.DeleteACL(ctx, addr, rule)
		}
	}
	return err
}

// UntilFailure calls f for several items at a time, and returns the first error.
func UntilFailure[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	cluster.Parallel(items, func(_ int, item T) {
		if err := f(ctx, item); err != nil {
			fail(err)
		}
	})
	return context.Cause(ctx)
}

// PutConsumerSetting gives a broker a value of KindGroup, KindBan or KindMode that it lacks.
func (c *Client) PutConsumerSetting(ctx context.Context, addr string, value any) (err error) {
	switch value := value.(type) {
	case body.SubscriptionGroupConfig:
		value.Attributes = AttributeChanges(nil, value.Attributes)
		err = c.PutGroup(ctx, addr, &value)
	case body.GroupForbidden:
		err = c.putBan(ctx, addr, value)
	case body.SetMessageRequestModeRequestBody:
		err = c.SetRequestMode(ctx, addr, &value)
	default:
		err = fmt.Errorf("internal error: a setting of type %T needs a batch request", value)
	}
	return err
}
