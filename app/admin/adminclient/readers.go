package adminclient

import (
	"context"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// sampleSize is the number of each queue's last messages from which a plan learns who sends what.
const sampleSize = 32

// Readers asks a broker how a topic is read.
func (c *Client) Readers(ctx context.Context, addr, topic string) (*adminext.Readers, error) {
	h := rocketmq.WithFields(&header.QueryTopicConsumeByWhoRequest{Topic: topic}, adminext.ReadersField, "true")
	return cluster.Body[adminext.Readers](c.Call(ctx, addr, request{Code: code.QueryTopicConsumeByWho, Header: h}))
}

// Pullers returns, by topic, the consumer groups that have pulled from a broker of Apache RocketMQ 5, whether
// they commit or not. Castor's broker names them in Readers.
func (c *Client) Pullers(ctx context.Context, addr string) (map[string][]string, error) {
	pullers := map[string][]string{}
	req := request{Code: code.GetAllConsumerOffset, Timeout: statsTimeout}
	err := readPages(c, c.pageCall(ctx, addr, req), func(page *body.ConsumerOffsetSerializeWrapper) {
		for key := range page.PullOffsetTable {
			if topic, group, _ := strings.Cut(key, "@"); !rocketmq.IsSystemGroup(group) {
				pullers[topic] = append(pullers[topic], group)
			}
		}
	})
	return pullers, err
}

// Sample calls f with the last messages of each queue of a topic on a broker, if it takes sends there.
func (c *Client) Sample(ctx context.Context, b Broker, topic body.TopicConfig, f func(*Message)) error {
	if topic.Perm&rocketmq.PermReadWrite != rocketmq.PermReadWrite {
		return nil
	}
	stats, err := c.TopicStats(ctx, []Broker{b}, topic.TopicName)
	if err != nil {
		return err
	}
	for q, stored := range stats.OffsetTable {
		if stored.MaxOffset == stored.MinOffset || q.QueueID >= topic.ReadQueueNums {
			continue
		}
		found, err := c.Pull(ctx, b.Queue(topic.TopicName, q.QueueID), PullOptions{
			Offset: max(stored.MinOffset, stored.MaxOffset-sampleSize), Limit: sampleSize,
		})
		if err != nil {
			return err
		}
		for _, msg := range found.Messages {
			f(msg)
		}
	}
	return nil
}
