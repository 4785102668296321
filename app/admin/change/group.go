package change

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// GroupTable has some consumer groups of one master, by name.
type GroupTable = map[string]body.SubscriptionGroupConfig

// GroupRequest creates or replaces a consumer group, as the request of Apache's tool does.
type GroupRequest struct {
	Name string
	// Scope is PerGroup if the operator has named a setting that each broker group keeps for itself.
	// A request that changes one has that scope in any case.
	Scope adminclient.Scope
	// For returns the request for a master, or nil if that gets none. Its attributes are changes. old
	// has no name if the master lacks the consumer group, or if unread is set.
	For func(old body.SubscriptionGroupConfig, unread error) (*body.SubscriptionGroupConfig, error)
	// Sent, unless it is nil, is called for each master that has taken a request.
	Sent func(b adminclient.Broker, had GroupTable, request *body.SubscriptionGroupConfig)
}

// PutGroup sends a consumer group to the masters.
func (e *Editor) PutGroup(ctx context.Context, r GroupRequest) error {
	return e.eachNarrowing(&r.Scope, func(b adminclient.Broker) error {
		had, unread := e.Client.OneGroup(ctx, b.Addr, r.Name)
		request, err := r.For(had[r.Name], unread)
		if err != nil || request == nil {
			return err
		}
		if adminclient.GroupScope(had[r.Name], *request) == adminclient.PerGroup {
			r.Scope = adminclient.PerGroup
		}
		err = e.Client.PutGroup(ctx, b.Addr, request)
		if err == nil && r.Sent != nil {
			r.Sent(b, had, request)
		}
		return err
	})
}

// GroupDeletion is the deletion of a consumer group.
type GroupDeletion struct {
	Name         string
	KeepsOffsets bool
	// Exists reports whether a master has another consumer group.
	Exists func(group string) bool
}

// DeleteGroup deletes a consumer group, and from a whole roster its topics too.
// If the retry topic stays because it holds the retries of another consumer group, it returns that.
//
// The topics go first, because every tool looks for the consumer group to learn whether something is
// left to do. If that went first, a repetition after an interruption would find nothing, and the next
// consumer group of that name would get the old dead letters. A refused deletion must not cost the
// topics, so all that can refuse it is checked before. A topic that the user may not delete does not
// hold the consumer group back, because no repetition would get further.
//
// The exception is the retry topic of a consumer group that loses its offsets. Castor's brokers delete
// it in the same record, so that one restoration brings both back. Only Apache's leave it for afterwards.
func (e *Editor) DeleteGroup(ctx context.Context, d GroupDeletion) (retryOwner string, _ error) {
	if e.Only != nil {
		return "", e.Each(adminclient.PerGroup, func(b adminclient.Broker) error {
			return e.Client.DeleteGroup(ctx, b.Addr, d.Name, !d.KeepsOffsets)
		})
	}
	scope := adminclient.GroupScope(body.SubscriptionGroupConfig{GroupName: d.Name}, body.SubscriptionGroupConfig{})
	obstacle := e.Client.CheckGroupDeletion(e.Roster, d.Name, scope)
	if obstacle != nil && !e.Policy.likeApache {
		return "", obstacle
	}
	before := []string{message.DLQPrefix + d.Name}
	var after []string
	switch retryOwner = e.retryOwner(ctx, d); {
	case retryOwner != "":
	case d.KeepsOffsets:
		before = append(before, message.RetryPrefix+d.Name)
	default:
		after = []string{message.RetryPrefix + d.Name}
	}
	isGone := func(topic string) bool { return !e.mayHave(ctx, topic) }
	before = slices.DeleteFunc(before, isGone)
	if len(before) > 0 && obstacle == nil {
		if err := e.Client.CheckRightToDeleteGroup(ctx, e.Roster, d.Name); err != nil {
			return "", err
		}
	}
	refused := map[string]error{}
	for _, topic := range before {
		if obstacle != nil {
			refused[topic] = obstacle
		} else if err := e.DeleteTopic(ctx, topic); isDenied(err) {
			refused[topic] = err
		} else if err != nil {
			return "", fmt.Errorf("the consumer group stays, because %s is not deleted: %w", topic, err)
		}
	}
	err := e.Each(scope, func(b adminclient.Broker) error {
		return e.Client.DeleteGroupInCluster(ctx, b.Addr, d.Name, !d.KeepsOffsets)
	})
	if err != nil {
		return "", err
	}
	for _, topic := range slices.DeleteFunc(after, isGone) {
		if obstacle != nil {
			refused[topic] = obstacle
		} else if err := e.DeleteTopic(ctx, topic); err != nil {
			refused[topic] = err
		}
	}
	return retryOwner, e.reportLeft(ctx, refused)
}

// retryOwner returns the consumer group whose retries for some topic have the name of the retry topic
// of the deleted one, or "".
func (e *Editor) retryOwner(ctx context.Context, d GroupDeletion) string {
	return schema.RetryOwner(d.Name, func(group, topic string) bool {
		if !d.Exists(group) {
			return false
		}
		exists, err := e.TopicExists(ctx, topic)
		return exists || err != nil
	})
}

// mayHave reports whether a broker group has a topic, or cannot say.
func (e *Editor) mayHave(ctx context.Context, topic string) bool {
	exists, err := e.TopicExists(ctx, topic)
	return exists || err != nil || len(e.Roster.Missing) > 0
}

// reportLeft fails for those of some topics that have not gone with their consumer group.
func (e *Editor) reportLeft(ctx context.Context, refused map[string]error) error {
	var failures []error
	for _, topic := range slices.Sorted(maps.Keys(refused)) {
		if e.mayHave(ctx, topic) {
			failures = append(failures,
				fmt.Errorf("castor topic delete must still remove %s: %w", topic, refused[topic]))
		}
	}
	if len(failures) == 0 {
		return nil
	}
	return adminclient.MadeInPart(fmt.Errorf("the consumer group is deleted, but %w", errors.Join(failures...)))
}
