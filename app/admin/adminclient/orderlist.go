package adminclient

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// OrderList returns the fixed queue list of a topic that has so many write queues on each group.
func OrderList(queues map[string]int32) string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		items = append(items, fmt.Sprintf("%s:%d", name, queues[name]))
	}
	return strings.Join(items, ";")
}

// Unlist returns a fixed list of queues without the broker groups that drop selects.
func Unlist(list string, drop func(group string) bool) string {
	return strings.Join(slices.DeleteFunc(strings.Split(list, ";"), func(entry string) bool {
		name, _, _ := strings.Cut(entry, ":")
		return drop(name)
	}), ";")
}

// PutOrderList replaces a topic's fixed list of queues. With an empty one, producers use the queues of the route.
func (c *Client) PutOrderList(ctx context.Context, topic, list string) error {
	if list == "" {
		return c.DeleteKV(ctx, OrderNamespace, topic)
	}
	return c.PutKV(ctx, OrderNamespace, topic, list)
}

// CheckRightToOrderLists fails if a name server says that the user may not change fixed lists of queues. Brokers
// accept more users than name servers do, so it precedes the change of a topic that gets a list.
func (c *Client) CheckRightToOrderLists(ctx context.Context) error {
	for _, err := range c.askForRight(ctx) {
		if Code(err) == code.NoPermission {
			return fmt.Errorf("no ordered topic is changed, because a name server would refuse its list: %w", err)
		}
	}
	return nil
}

// askForRight returns each name server's answer to a request that changes nothing, and needs the same right as a
// change of a list.
func (c *Client) askForRight(ctx context.Context) []error {
	errs := make([]error, len(c.NameServers))
	cluster.Parallel(c.NameServers, func(i int, addr string) { _, errs[i] = c.NameServerConfig(ctx, addr) })
	return errs
}

// unlistQueues deletes a topic's fixed list of queues, and returns it if it has changed. If another cluster may
// still have the topic, it removes only the broker groups of the roster. The other side of a move is missing from
// the route while it is down.
//
// A list needs every name server, because one that returned with it would give it to the next topic of that name.
func (c *Client) unlistQueues(ctx context.Context, r *Roster, topic string, hasMoved bool) (former string, _ error) {
	lists, err := c.KVTable(ctx, OrderNamespace)
	list := lists[topic]
	if err != nil || list == "" {
		return "", err
	}
	routed, err := c.TopicBrokers(ctx, topic)
	isElsewhere := slices.ContainsFunc(routed, func(b Broker) bool { return !r.covers(b) })
	isUnknown := err != nil && Code(err) != code.TopicNotExist
	var rest string
	if isElsewhere || isUnknown || hasMoved {
		rest = Unlist(list, func(name string) bool { return IndexOf(r.Groups(), name) >= 0 })
	}
	if rest == list {
		return "", nil
	}
	if err := ForEach(c.askForRight(ctx), func(err error) error { return err }); err != nil {
		return "", err
	}
	return list, c.PutOrderList(ctx, topic, rest)
}

// relistQueues follows the failed deletion of a topic whose former list, if that is not empty, has gone already.
// It returns the error to report. A broker that has refused keeps the topic, and so the list returns. One that has
// not answered may have deleted it, and nothing would then find the list again.
func (c *Client) relistQueues(ctx context.Context, topic, former string, failure error) error {
	if former == "" {
		return failure
	}
	if isRefused := Code(failure) != 0; isRefused {
		if err := c.PutOrderList(ctx, topic, former); err == nil {
			return failure
		}
	}
	return fmt.Errorf("%w; the fixed list of queues is deleted already, so repeat the deletion, or else run %v",
		failure, cmdline.Build("mqadmin updateOrderConf -t %s -m put -v %s", topic, former))
}
