// Package added makes the consumer groups of a topic read it from its beginning on a broker group to which
// it has been extended.
//
// The change that gives this group its first queues of such a topic also writes the note note.Added. While that
// exists, package offset starts every consumer group at the beginning. The master asks the other broker groups of
// the topic for its readers, records their start, and then clears the note. Later consumer groups are new again.
package added

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

const (
	requestTimeout = 3 * time.Second
	retryPause     = 5 * time.Second
	// topicsPerCommit bounds the topics whose changes are logged together.
	topicsPerCommit = 64
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Tables      *state.Tables
	Meta        *meta.Catalog
	Offsets     *offset.Service
	Transport   cluster.Transport
	NameServers func() []string
	Log         *zap.Logger
}

// Service implements journal.MasterService.
type Service struct {
	deps Deps
	wake lifecycle.Signal
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	s := &Service{deps: d, wake: lifecycle.NewSignal()}
	d.Meta.Subscribe(meta.Listener{TopicsChanged: func(names ...string) {
		if slices.ContainsFunc(names, s.isAdded) {
			s.wake.Send()
		}
	}})
	return s
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	return t.Run(ctx, journal.Job{
		Wake: s.wake, Log: s.deps.Log.Warn,
		Failure: "cannot learn which consumer groups read a topic that was extended to this broker group; until " +
			"that succeeds, new consumer groups also read it here from its beginning",
		Step: func(ctx context.Context) (time.Duration, error) {
			if err := s.adoptReaders(ctx, t); err != nil {
				return retryPause, err
			}
			return journal.Idle, nil
		},
	})
}

func (s *Service) isAdded(topic string) bool {
	return note.Added.Has(s.deps.Tables, note.Key{Topic: topic})
}

// adoptReaders settles the added topics whose other broker groups answer.
func (s *Service) adoptReaders(ctx context.Context, t *journal.Term) (failure error) {
	var topics []string
	for k := range note.Added.Keys(s.deps.Tables) {
		topics = append(topics, k.Topic)
	}
	if len(topics) == 0 {
		return nil
	}
	slices.Sort(topics)
	client := cluster.Via(s.deps.Transport, requestTimeout, s.deps.NameServers()...)
	info, err := client.ClusterInfo(ctx)
	if err != nil {
		return fmt.Errorf("look up the broker groups: %w", err)
	}
	r := round{client: client, info: info, failures: map[string]error{}}
	for some := range slices.Chunk(topics, topicsPerCommit) {
		var changes []state.Change
		for _, topic := range some {
			readers, err := r.readers(ctx, topic, s.deps.Meta.Holders(topic))
			failure = cmp.Or(failure, err)
			if err == nil && s.isAdded(topic) {
				changes = append(changes, s.settle(topic, readers)...)
			}
		}
		if len(changes) == 0 {
			continue
		}
		if err := t.CommitAll(changes); err != nil {
			return err
		}
	}
	return failure
}

// settle returns the changes that record the readers of a topic. The note ends last, because they may be split.
func (s *Service) settle(topic string, follows map[string]bool) (changes []state.Change) {
	for _, group := range slices.Sorted(maps.Keys(follows)) {
		changes = append(changes, s.deps.Offsets.StartAtBeginning(group, topic, follows[group])...)
	}
	return append(changes, note.Added.Clear(note.Key{Topic: topic}))
}

// round asks other broker groups. It does not ask one again that has failed.
type round struct {
	client   *cluster.Client
	info     *body.ClusterInfo
	failures map[string]error
}

// readers returns the consumer groups of a topic on some broker groups, and whether each is owed all its queues.
func (r *round) readers(ctx context.Context, topic string, holders []string) (map[string]bool, error) {
	for _, holder := range holders {
		if err := r.failures[holder]; err != nil {
			return nil, err
		}
	}
	follows := map[string]bool{}
	for _, holder := range holders {
		answer, err := r.ask(ctx, holder, topic)
		if err != nil {
			r.failures[holder] = fmt.Errorf("ask %s for the consumer groups of %s: %w", holder, topic, err)
			return nil, r.failures[holder]
		}
		for _, group := range slices.Concat(answer.Groups, answer.Following) {
			follows[group] = follows[group] || slices.Contains(answer.Following, group)
		}
	}
	return follows, nil
}

// ask asks the master of a broker group, or else any replica.
func (r *round) ask(ctx context.Context, holder, topic string) (*adminext.Readers, error) {
	addrs := r.info.BrokerAddrTable[holder].BrokerAddrs
	var servers []string
	for _, id := range slices.Sorted(maps.Keys(addrs)) {
		servers = append(servers, addrs[id])
	}
	h := rocketmq.WithFields(&header.QueryTopicConsumeByWhoRequest{Topic: topic}, adminext.ReadersField, "true")
	return cluster.First(servers, func(addr string) (*adminext.Readers, error) {
		return cluster.Body[adminext.Readers](
			r.client.Call(ctx, addr, cluster.Request{Code: code.QueryTopicConsumeByWho, Header: h}))
	})
}
