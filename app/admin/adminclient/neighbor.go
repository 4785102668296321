package adminclient

import (
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/remoting/code"
)

// IsNeighbor reports whether a broker is known to belong to another cluster than Client.Cluster.
func (c *Client) IsNeighbor(b Broker) bool {
	return c.Cluster != "" && b.Cluster != "" && b.Cluster != c.Cluster
}

// WithoutNeighbors returns those of some brokers that are no neighbors.
func (c *Client) WithoutNeighbors(brokers []Broker) []Broker {
	return slices.DeleteFunc(slices.Clone(brokers), c.IsNeighbor)
}

// checkOwnRoster keeps a deletion away from the neighbors.
func (c *Client) checkOwnRoster(r *Roster) error {
	if i := slices.IndexFunc(r.Brokers, c.IsNeighbor); i >= 0 {
		return fmt.Errorf("%s belongs to the cluster %s", r.Brokers[i].Name, r.Brokers[i].Cluster)
	}
	return nil
}

// CheckOwnTopic fails if a neighbor has queues of a topic. A tool may call it to refuse before it asks a question.
func (c *Client) CheckOwnTopic(ctx context.Context, topic string) error {
	if c.Cluster == "" {
		return nil
	}
	brokers, err := c.TopicBrokers(ctx, topic)
	if Code(err) == code.TopicNotExist {
		return nil
	}
	if i := slices.IndexFunc(brokers, c.IsNeighbor); i >= 0 {
		return fmt.Errorf("%q has queues in the cluster %s; see castor topic move, or give -cluster to a command",
			topic, brokers[i].Cluster)
	}
	return err
}
