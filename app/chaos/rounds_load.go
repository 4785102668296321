package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// Each measured producer has a topic. loadTopic is that of the first.
	loadPrefix  = "ChaosTopic"
	loadTopic   = loadPrefix + "0"
	roundPrefix = "ChaosRound"
	bodySize    = 100
	// keyedFlow is the flow whose route must not change.
	keyedFlow  = "ordered"
	shortPause = 25 * time.Millisecond
	retryPause = 100 * time.Millisecond
	// roundsLag is how far the lagging consumers stay behind. It bounds the memory of a long run.
	roundsLag = 3 * time.Minute
)

func withinRoundsLag(_ int64, age time.Duration) bool { return age < roundsLag }

// measuredConfig describes the producers whose gaps the run reports.
func (r *runner) measuredConfig() workload.Config {
	cfg := workload.Config{RetryPause: pollInterval, Behind: withinRoundsLag}
	consumer := workload.Lagging
	if r.cluster.kind == keptTopics { // Each deletion would copy a backlog of any size.
		consumer = workload.Prompt
	}
	for i := range r.producers {
		cfg.Flows = append(cfg.Flows, workload.Flow{
			Name: fmt.Sprint(loadPrefix, i), Consumers: []workload.Consumer{consumer},
			Size: bodySize, Repeat: true, Pause: r.pause,
		})
	}
	cfg.Sent = func(_ *workload.Message, s workload.Send) {
		if s.Succeeded() {
			r.meter.ack()
		} else {
			r.meter.fail(s.Err.Error())
		}
	}
	return cfg
}

// kindsConfig describes the clients of every kind of message and setting.
func (o clusterOptions) kindsConfig() workload.Config {
	if o.kind == keptTopics {
		return keptConfig()
	}
	cfg := workload.Config{Settings: workload.Settings(), RetryPause: retryPause, Behind: withinRoundsLag}
	for _, f := range workload.Flows() {
		f.Delay = min(f.Delay, time.Second) // The end of the run waits for it.
		if f.Name == keyedFlow || f.Kind == workload.DelayLevel {
			f.Pause = shortPause
		}
		usesDelayLevels := f.Kind == workload.DelayLevel || slices.Contains(f.Consumers, workload.Retrying)
		if o.firstLevelFits() || !usesDelayLevels {
			cfg.Flows = append(cfg.Flows, f)
		}
	}
	for i, s := range cfg.Settings {
		if s.Name == "offset" { // Each fault closely follows a commit.
			cfg.Settings[i].Pause = shortPause
		}
	}
	return cfg
}

// firstLevelFits reports whether delay level 1 has its default second at least, and can be waited for.
func (o clusterOptions) firstLevelFits() bool {
	levels := strings.Fields(o.brokerKeys["messageDelayLevel"])
	if len(levels) == 0 {
		return true
	}
	delay, err := time.ParseDuration(levels[0])
	return err == nil && delay >= time.Second && delay < settleTimeout/2
}

// startNewConsumer starts a producer and a consumer on a new topic.
func (l *load) startNewConsumer(ctx context.Context, topic string) (*clients, error) {
	c, err := l.create(ctx, workload.Config{RetryPause: shortPause, Flows: []workload.Flow{{
		Name: topic, Consumers: []workload.Consumer{workload.Prompt}, Repeat: true, Pause: shortPause,
	}}})
	if err != nil {
		return nil, err
	}
	// A consumer that gets no offset asks for the end of the queue, and misses what is sent in between.
	h := &header.QueryConsumerOffsetRequest{ConsumerGroup: consumerGroup, Topic: topic}
	err = l.cluster.call(ctx, l.target(), request{Code: code.QueryConsumerOffset, Header: h})
	if remote.Code(err) == code.QueryNotFound {
		c.close()
		return nil, fmt.Errorf("a new consumer of the empty topic %s gets no offset: %w", topic, err)
	}
	c.Start()
	return c, nil
}

// watchRoute counts the changes in the number of a topic's write queues, each of which moves ordering
// keys. It returns a function that ends the watch, and may be called more than once.
func (c *cluster) watchRoute(ctx context.Context, topic string) (stop func() (changes int)) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	var counts []int
	watcher.Go(func() {
		for clock.Pause(ctx, shortPause) {
			if count, err := c.writeQueues(ctx, topic); err == nil {
				counts = slices.Compact(append(counts, count))
			}
		}
	})
	return func() int {
		cancel()
		watcher.Wait()
		return max(0, len(counts)-1)
	}
}
