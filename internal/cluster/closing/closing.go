// Package closing keeps a broker group that has failed from taking a topic's sends again when it returns.
//
// A move cannot close the queues of such a group, so it leaves a Marker with the name servers. A broker of
// Castor reads the markers before it registers, closes its queues, and deletes its marker. Apache's broker reads
// none, so the group that has taken the sends hides its queues in the route until the move is repeated.
//
// A marker counts only while the route shows writable queues on one of its targets. So a marker that is lost,
// outdated or wrong never takes the last writable queues from a topic.
package closing

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	// Namespace is the key-value namespace of the markers. A key is TOPIC@GROUP, and its value lists the targets
	// with commas. Operators also write markers with mqadmin.
	Namespace = "CASTOR_CLOSING"
	// PresentField, in the answer of Castor's name server to a heartbeat, says that it has markers.
	PresentField = "hasClosings"
)

// Marker says that the sends of a topic have left a broker group whose queues may still be writable.
type Marker struct {
	Topic, Group string
	To           []string // The broker groups that have taken the sends.
}

// Parse returns the markers in a table of Namespace, sorted by their keys.
func Parse(table map[string]string) (markers []Marker) {
	for _, key := range slices.Sorted(maps.Keys(table)) {
		topic, group, _ := strings.Cut(key, "@")
		markers = append(markers, Marker{Topic: topic, Group: group, To: strings.Split(table[key], ",")})
	}
	return markers
}

// Key returns the marker's key in Namespace.
func (n Marker) Key() string { return n.Topic + "@" + n.Group }

// Value returns the marker's value in Namespace.
func (n Marker) Value() string { return strings.Join(n.To, ",") }

// InForce reports whether the topic's route confirms that its sends have moved away.
func (n Marker) InForce(route *body.TopicRouteData) bool {
	return !slices.Contains(n.To, n.Group) && slices.ContainsFunc(Writers(route), func(name string) bool {
		return slices.Contains(n.To, name)
	})
}

// Writers returns the broker groups that have a master and writable queues in a route.
func Writers(route *body.TopicRouteData) (names []string) {
	for _, shard := range cluster.Shards(route) {
		if shard.Writable > 0 {
			names = append(names, shard.Broker)
		}
	}
	return names
}

// Hide makes the group's queues read-only in a route of c's name server, if the marker is in force.
func (n Marker) Hide(ctx context.Context, c *cluster.Client, route *body.TopicRouteData) error {
	for _, q := range route.QueueDatas {
		if q.BrokerName == n.Group && q.Perm&rocketmq.PermWrite != 0 && n.InForce(route) {
			q.Perm &^= rocketmq.PermWrite
			return c.RegisterQueues(ctx, n.Topic, q)
		}
	}
	return nil
}
