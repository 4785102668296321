package static

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// A change of a static topic starts again from the brokers' state for long enough to outlast a
// failover. Consumers may be waiting for it, so the pauses are short.
const (
	staticTimeout    = 30 * time.Second
	staticRetryDelay = 100 * time.Millisecond
)

// unavailableError is a failure that a failover can cause.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() error { return e.error }

// onGroup names the group in the error of a request, and marks the error if a failover can cause it.
func onGroup(group string, err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%s: %w", group, err)
	switch adminclient.Code(err) {
	case 0, code.ServiceNotAvailable, code.SystemBusy, code.SlaveNotAvailable, code.FlushSlaveTimeout:
		return unavailableError{err}
	}
	return err
}

// outlastFailover repeats attempt while it fails with an unavailableError.
func outlastFailover(ctx context.Context, c *adminclient.Client, attempt func() error) error {
	var began time.Time
	for {
		err := attempt()
		if _, again := errors.AsType[unavailableError](err); !again {
			return err
		}
		if began.IsZero() {
			began = c.Clock.Now()
		}
		if c.Clock.Now().Sub(began) >= staticTimeout || !clock.Sleep(ctx, c.Clock, staticRetryDelay) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// TopicsIn returns the static topics of some groups by name. The error names those whose
// mappings contradict each other, which the list lacks.
func TopicsIn(groups []*adminclient.Settings) (topics []Topic, err error) {
	stored := map[string]map[string]body.TopicConfigAndQueueMapping{}
	for _, g := range groups {
		for name, detail := range g.Mappings {
			if stored[name] == nil {
				stored[name] = map[string]body.TopicConfigAndQueueMapping{}
			}
			config, _ := g.Topic(name)
			stored[name][g.Name] = body.TopicConfigAndQueueMapping{TopicConfig: config, MappingDetail: &detail}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if l, bad := NewLayout(name, stored[name]); bad != nil {
			err = errors.Join(err, bad)
		} else {
			topics = append(topics, l.summary())
		}
	}
	return topics, err
}

var errNoMaster = errors.New("the name server knows no master of this broker group")

// staticRun is one attempt to change a static topic.
type staticRun struct {
	*adminclient.Client
	*Layout
	masters map[string]adminclient.Broker // By name, all groups of the clusters that are concerned.
}

// readStatic reads a topic's mappings from the clusters that have the topic or one of the groups.
func readStatic(ctx context.Context, c *adminclient.Client, topic string, groups []string) (*staticRun, error) {
	brokers, err := c.OneBrokerPerGroup(ctx)
	if err != nil {
		return nil, err
	}
	clusters := map[string]bool{}
	for _, name := range groups {
		i := adminclient.IndexOf(brokers, name)
		if i < 0 {
			return nil, fmt.Errorf("the name server knows no broker group %q", name)
		}
		clusters[brokers[i].Cluster] = true
	}
	if route, err := c.Route(ctx, topic); err == nil {
		for _, b := range route.BrokerDatas {
			clusters[b.Cluster] = true
		}
	} else if adminclient.Code(err) != code.TopicNotExist {
		return nil, err
	}
	r := &staticRun{Client: c, masters: map[string]adminclient.Broker{}}
	stored := map[string]body.TopicConfigAndQueueMapping{}
	for _, b := range brokers {
		if !clusters[b.Cluster] {
			continue
		}
		if b.ID != 0 {
			return nil, onGroup(b.Name, errNoMaster)
		}
		r.masters[b.Name] = b
		if config, err := c.TopicMapping(ctx, b.Addr, topic); err == nil {
			stored[b.Name] = *config
		} else if adminclient.Code(err) != code.TopicNotExist {
			return nil, onGroup(b.Name, err)
		}
	}
	r.Layout, err = NewLayout(topic, stored)
	return r, err
}

// Change describes a change of a static topic.
type Change struct {
	Topic  string
	Groups []string // The groups that Plan may add to the topic.
	// Initial is the configuration of a topic that does not exist yet. It may be nil.
	Initial *body.TopicConfig
	// Plan returns the queues as they are to be. It gets a layout without an unfinished remapping and
	// the epoch of the change, and runs again after a failover.
	Plan func(l *Layout, epoch int64) ([]Queue, error)
	// Force accepts the loss of what two mappings that contradict each other disagree on, and lets
	// Plan see queues without a leader, although a group that is down may have them.
	Force bool
}

// Apply finishes an interrupted change of a static topic and then makes the given one. It
// returns the number of queues that moved. All that it needs to continue is stored on the brokers.
func Apply(ctx context.Context, c *adminclient.Client, change Change) (moved int, _ error) {
	var first *Layout
	err := outlastFailover(ctx, c, func() error {
		r, err := readStatic(ctx, c, change.Topic, change.Groups)
		if err != nil {
			return err
		}
		if first == nil {
			first = r.Layout
		}
		if err := r.finish(ctx, change.Force); err != nil {
			return err
		}
		epoch := r.NextEpoch(c.Clock.NowMs())
		r.initial = change.Initial
		want, err := change.Plan(r.Layout, epoch)
		if err != nil {
			return err
		}
		moved = first.Moves(want)
		return r.apply(ctx, want, epoch, change.Force)
	})
	return moved, err
}

// Remap spreads the queues of a static topic evenly over the groups, as Apply does.
func Remap(ctx context.Context, c *adminclient.Client, topic string, groups []string) (moved int, err error) {
	return Apply(ctx, c, Change{
		Topic: topic, Groups: groups,
		Plan: func(l *Layout, _ int64) ([]Queue, error) { return l.Spread(groups) },
	})
}

// DropItems removes the items of a group that leads no queue, and all items before them, from
// every mapping of a topic. It refuses if such an earlier item on another group has unconsumed
// messages. Whether the group's own messages may go is for the caller to decide.
func DropItems(ctx context.Context, c *adminclient.Client, topic, group string) error {
	return outlastFailover(ctx, c, func() error {
		r, err := readStatic(ctx, c, topic, nil)
		if err != nil {
			return err
		}
		if len(r.Queues) == 0 {
			return fmt.Errorf("there is no static topic %q", topic)
		}
		if err := r.finish(ctx, false); err != nil {
			return err
		}
		offsets, err := r.committed(ctx)
		if err != nil {
			return err
		}
		ranges, err := r.ranges(ctx, r.groups())
		if err != nil {
			return err
		}
		want, carried, err := r.drop(group, ranges, offsets)
		if err != nil {
			return err
		}
		for _, o := range carried {
			if err := r.carry(ctx, o); err != nil {
				return err
			}
		}
		return r.apply(ctx, want, r.NextEpoch(c.Clock.NowMs()), false)
	})
}

// Create spreads the WriteQueueNums queues of a new static topic over some groups. Of an existing
// one it only finishes an interrupted change. It returns the number of queues that the topic had.
func Create(ctx context.Context, c *adminclient.Client, t body.TopicConfig, groups []string) (had int, err error) {
	_, err = Apply(ctx, c, Change{
		Topic: t.TopicName, Groups: groups, Initial: &t,
		Plan: func(l *Layout, _ int64) ([]Queue, error) {
			if had = len(l.Queues); had == 0 {
				return l.Grow(int(t.WriteQueueNums), groups)
			}
			return l.Queues, nil
		},
	})
	return had, err
}

// LayoutOn returns the layout of a topic on brokers of its route, or nil for an ordinary topic.
func LayoutOn(ctx context.Context, c *adminclient.Client, brokers []adminclient.Broker, topic string) (*Layout, error) {
	stored := map[string]body.TopicConfigAndQueueMapping{}
	for _, b := range brokers {
		if !b.Static {
			continue
		}
		config, err := c.TopicMapping(ctx, b.Addr, topic)
		if err != nil {
			return nil, err
		}
		stored[b.Name] = *config
	}
	if len(stored) == 0 {
		return nil, nil
	}
	return NewLayout(topic, stored)
}
