package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
)

// startTimeout is the time for which a starting mirror waits for a cluster.
const startTimeout = 5 * time.Second

// mirror holds the two clusters and the resources that all shards share.
type mirror struct {
	options
	source, target *cluster
	log            *zap.Logger
	instance       string // The client id of this process.

	slots        *semaphore.Weighted // One for each queue that holds messages in memory.
	sendBytes    *semaphore.Weighted
	topicUpdates *semaphore.Weighted // Serializes read-modify-write cycles on the target's topics.

	known         groupMemory
	shards        atomic.Pointer[[]*shard]
	missingTopics atomic.Int64
}

// connect identifies both clusters. Only the copying command may give them their ids.
func connect(ctx context.Context, o options, from, to adminclient.Config, log *zap.Logger) (*mirror, error) {
	host, _ := os.Hostname() // It only helps operators to find the process.
	m := &mirror{
		options: o, source: newCluster("source", from), target: newCluster("target", to), log: log,
		instance: fmt.Sprintf("%s@%d#%s", host, os.Getpid(), rand.Text()[:idLength]),
		slots:    semaphore.NewWeighted(int64(o.parallel)), sendBytes: semaphore.NewWeighted(maxSendBytes),
		topicUpdates: semaphore.NewWeighted(1), known: groupMemory{topics: map[string]groupSet{}},
	}
	m.shards.Store(new([]*shard))
	for _, c := range []*cluster{m.source, m.target} {
		if err := m.join(ctx, c); err != nil {
			return nil, err
		}
	}
	if m.source.id == m.target.id {
		return nil, fmt.Errorf("-from and -to are the same cluster; "+
			"if one is a copy, delete consumer group %s on all its brokers", identityGroup)
	}
	if len(m.target.names(o.targetCluster)) == 0 {
		return nil, fmt.Errorf("-to-cluster: the target has no broker in a cluster %q", o.targetCluster)
	}
	return m, nil
}

func (m *mirror) join(ctx context.Context, c *cluster) error {
	copying := m.command == commandCopy
	deadline := time.Now().Add(m.wait)
	if copying {
		deadline = time.Now().Add(startTimeout)
	}
	for {
		err := c.identify(ctx, copying)
		if err == nil {
			break
		}
		if adminclient.Code(err) == code.NoPermission {
			return fmt.Errorf("%w; castor mirror -h tells how to give credentials", err)
		}
		if !time.Now().Before(deadline) || !clock.Pause(ctx, m.tick) {
			return err
		}
	}
	var brokers []adminclient.Broker
	for name, g := range *c.view.Load() {
		brokers = append(brokers, adminclient.Broker{Name: name, Cluster: g.clusterName})
	}
	for topic := range m.topics {
		if err := checkTopic(topic, brokers); err != nil {
			return err
		}
	}
	return nil
}

func (m *mirror) topicNames() []string { return slices.Sorted(maps.Keys(m.topics)) }

// run copies until ctx ends. Failures are logged and retried.
func (m *mirror) run(ctx context.Context) {
	m.log.Info("mirror started", zap.String("source", m.source.id), zap.String("target", m.target.id),
		zap.Strings("topics", m.topicNames()), zap.String("instance", m.instance))
	var goroutines sync.WaitGroup
	for _, c := range []*cluster{m.source, m.target} {
		goroutines.Go(func() {
			for reported := ""; clock.Pause(ctx, m.tick); {
				logChange(m.log, "the masters cannot be looked up", &reported, c.refresh(ctx))
			}
		})
		goroutines.Go(func() { m.reportAlerts(ctx, c) })
	}
	goroutines.Go(func() { m.logProgress(ctx) })
	m.discover(ctx, func(h *shard) { goroutines.Go(func() { h.run(ctx) }) })
	goroutines.Wait()
	m.log.Info("mirror stopped", zap.Int64("copied", m.total(copiedMessages)))
}

// discover starts a shard for each broker group that appears in the route of a topic.
func (m *mirror) discover(ctx context.Context, start func(*shard)) {
	topics := m.topicNames()
	reported := make([]string, len(topics))
	known := map[[2]string]*shard{}
	for ok := true; ok; ok = clock.Pause(ctx, m.tick) {
		var missing int64
		for i, topic := range topics {
			log := m.log.WithLazy(zap.String("topic", topic))
			counts, err := m.source.routeShape(ctx, topic)
			logChange(log, "waiting for the topic", &reported[i], err)
			if err != nil {
				missing++
			}
			m.known.add(topic, m.source.currentGroups(counts))
			for broker, count := range counts {
				key := [2]string{topic, broker}
				h, exists := known[key]
				if !exists {
					h = &shard{mirror: m, topic: topic, broker: broker, log: log.With(zap.String("broker", broker))}
				}
				h.queueCount.Store(count)
				if !exists {
					known[key] = h
					h.gauges.Store(&gauges{})
					m.shards.Store(new(append(*m.shards.Load(), h)))
					start(h)
				}
			}
		}
		m.missingTopics.Store(missing)
	}
}

func (m *mirror) logProgress(ctx context.Context) {
	var before int64
	for since := time.Now(); clock.Pause(ctx, m.reportInterval); since = time.Now() {
		copied := m.total(copiedMessages)
		stalled := m.total(stalledQueues)
		missing := m.missingTopics.Load()
		level := zap.InfoLevel
		if stalled+missing > 0 {
			level = zap.WarnLevel
		}
		m.log.Log(level, "progress", zap.Int64("lag", m.total(lagMessages)), zap.Int64("copied", copied),
			zap.Int64("perSecond", int64(float64(copied-before)/time.Since(since).Seconds())),
			zap.Int64("stalledQueues", stalled), zap.Int64("missingTopics", missing),
			zap.Int64("locksHeld", m.total(locksHeld)))
		before = copied
	}
}

// logChange logs a condition when it begins, changes or ends. reported holds its last text.
func logChange(log *zap.Logger, condition string, reported *string, err error) {
	text := ""
	if err != nil {
		text = fmt.Sprintf("%.400s", err) // The text becomes part of the stored state.
	}
	switch {
	case text == *reported || errors.Is(err, context.Canceled):
		return
	case err == nil:
		log.Info("this problem of the mirror is resolved: " + condition)
	case errors.Is(err, errStandby):
		log.Info(condition, zap.Error(err))
	default:
		log.Error(condition, zap.Error(err))
	}
	*reported = text
}
