package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// This file holds the sends of ordered topics while their sharding keys move. See doc.go.

// errNotHeld ends a wait at once, because producers may still be sending.
var errNotHeld = errors.New("sends to the ordered topics are not paused, so their queues cannot be changed safely")

// Options are the operator's choices for a command that moves sharding keys.
type Options struct {
	Ordered   []string      // These topics count as ordered in any case.
	Ignore    []string      // These consumer or producer groups are not waited for.
	Failed    []string      // The command goes on without these broker groups and name servers.
	Yes       bool          // No question is asked.
	NoHold    bool          // Keys move at once.
	RouteWait time.Duration // All clients learn a route in this time.
	Timeout   time.Duration // It bounds each wait.

	lacksNames bool // A name server is left out. See putAndRegister.

	isMove  bool                // Its plan has checked the name servers, and it does not wait for closed queues.
	began   time.Time           // If it is set, several waits share the Timeout that has begun then.
	guard   func() error        // If it is set, it must succeed before each attempt of a wait.
	deleted map[string][]string // By topic, the consumer groups of which only offsets are left.
}

// Hold is a pause in the sends of some topics.
type Hold struct {
	Command string // See adminclient.HoldCommand.
	Topics  []string
	// These are for name servers that ignore a hold, and may be nil. resume undoes stop for the
	// topics whose keys have not moved, and returns those.
	stop   func(context.Context) error
	resume func(context.Context) ([]string, error)
}

// Check fails for times that no wait can have.
func (o *Options) Check() error {
	if o.RouteWait < 0 || o.Timeout <= 0 {
		return errors.New("-timeout must be positive, and -route-wait not negative")
	}
	return nil
}

// PlanHold returns the topics that an earlier run of a command holds, and those that this one would add.
// It fails for what would keep WhileHeld from beginning, and changes nothing.
func (run *Runner) PlanHold(
	ctx context.Context, command string, topics []string, o Options,
) (inherited, fresh []string, _ error) {
	if err := o.Check(); err != nil {
		return nil, nil, err
	}
	holds, err := run.Client.Holds(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, topic := range topics {
		if owner, held := holds[topic]; held && owner != command {
			return nil, nil, fmt.Errorf("the sends of %q are held by %s; finish that first",
				topic, adminclient.HoldCommand(owner))
		} else if !held && !o.NoHold {
			fresh = append(fresh, topic)
		}
	}
	if inherited = heldFor(holds, command); len(inherited)+len(fresh) > 0 && !o.NoHold && !o.isMove {
		err = run.checkNameServers(ctx)
	}
	return inherited, fresh, err
}

// UnchangedError is a failure of the change in WhileHeld that has left the routes as they were.
type UnchangedError struct{ Err error }

func (e UnchangedError) Error() string { return e.Err.Error() }

// Unwrap returns the failure.
func (e UnchangedError) Unwrap() error { return e.Err }

// WhileHeld calls change while nothing is sent to the topics and their consumers have caught up.
// A failure before change, or an UnchangedError, undoes the holds that this call has made. The holds of an
// earlier run of the command, and all after another failure of change, stay: the routes may be half changed.
func (run *Runner) WhileHeld(ctx context.Context, h Hold, o Options, change func() error) error {
	inherited, fresh, err := run.PlanHold(ctx, h.Command, h.Topics, o)
	if err != nil {
		return err
	}
	h.Topics = sortedSet(inherited, fresh)
	if len(inherited) == 0 {
		if err := run.checkKeepUp(ctx, h.Topics, o); err != nil {
			return fmt.Errorf("no send was paused: %w; -ignore gives up the order for a consumer group", err)
		}
	}
	if len(h.Topics) == 0 {
		return change()
	}
	stillHeld := func(err error) error {
		if h.resume != nil {
			return fmt.Errorf("%w; sends stay held", err)
		}
		return fmt.Errorf("%w; sends stay held until %s is run again, or with -release",
			err, adminclient.HoldCommand(h.Command))
	}
	undo := func(err error) error {
		var failure error
		if h.resume != nil {
			fresh, failure = h.resume(context.WithoutCancel(ctx))
		}
		if failure == nil {
			failure = run.deleteHolds(context.WithoutCancel(ctx), fresh)
		}
		if failure != nil || len(fresh) < len(h.Topics) {
			return stillHeld(errors.Join(err, failure))
		}
		return fmt.Errorf(
			"%w; the hold is undone, so the ordered topics take sends again, and no sharding key has moved", err)
	}
	if !o.NoHold {
		if err := run.holdUntilConsumed(ctx, h, o); err != nil {
			return undo(err)
		}
	}
	if err = change(); errors.As(err, new(UnchangedError)) {
		return undo(err)
	} else if err == nil {
		err = run.endHold(ctx, h, o)
	}
	if err != nil {
		return stillHeld(err)
	}
	run.Printf("Sends are no longer held.\n")
	return nil
}

// endHold deletes the holds once the name servers agree on the new queues.
func (run *Runner) endHold(ctx context.Context, h Hold, o Options) error {
	if err := run.awaitSteady(ctx, o, "the routes of the ordered topics still change", func() (string, error) {
		return run.agreedRoutes(ctx, h.Topics, o.Failed)
	}); err != nil {
		return err
	}
	return run.deleteHolds(context.WithoutCancel(ctx), h.Topics)
}

// ReleaseHolds deletes the holds of a command without any wait.
func (run *Runner) ReleaseHolds(ctx context.Context, command string, dryRun bool) error {
	holds, err := run.Client.Holds(ctx)
	if err != nil {
		return err
	}
	topics := heldFor(holds, command)
	run.Printf("Topics that %v holds: %q\n", adminclient.GroupCommand(command), topics)
	if dryRun {
		return nil
	}
	return run.deleteHolds(ctx, topics)
}

func heldFor(holds map[string]string, command string) []string {
	topics := slices.Sorted(maps.Keys(holds))
	return slices.DeleteFunc(topics, func(topic string) bool { return holds[topic] != command })
}

// deleteHolds goes on after a failure, so that the name servers which answer release every topic.
func (run *Runner) deleteHolds(ctx context.Context, topics []string) error {
	return run.Client.ForEachNameServer(func(addr string) error {
		at := run.nameServer(addr)
		return adminclient.UntilFailure(ctx, topics, func(ctx context.Context, topic string) error {
			return at.DeleteKV(ctx, routeext.HoldNamespace, topic)
		})
	})
}

func (run *Runner) nameServer(addr string) *adminclient.Client {
	return &adminclient.Client{Client: run.Client.At(addr), Clock: run.Client.Clock}
}

// checkNameServers refuses a hold that cannot reach all name servers. Brokers may know them by other
// names, so only the numbers are compared.
func (run *Runner) checkNameServers(ctx context.Context) error {
	var masters map[string]string
	if err := run.Client.ForEachNameServer(func(addr string) (err error) {
		masters, err = run.nameServer(addr).Masters(ctx)
		return err
	}); err != nil {
		return fmt.Errorf("cannot pause sends to the ordered topics without every name server: %w", err)
	}
	for name, addr := range masters {
		state, _ := run.Client.ReadBroker(ctx, addr) // A master may be changing; the others tell.
		if list := state.NameServerList(); len(cluster.SplitAddrs(list)) > len(run.Client.NameServers) {
			return fmt.Errorf("%s uses the name servers %q; give all of them in -n", name, list)
		}
	}
	return nil
}

// holdUntilConsumed records the holds, and returns once the producers know of them and the
// consumers have caught up.
func (run *Runner) holdUntilConsumed(ctx context.Context, h Hold, o Options) error {
	// An interrupt lets the requests end, so that none of them can overtake the undoing.
	put := func(ctx context.Context, topic string) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return run.Client.PutKV(context.WithoutCancel(ctx), routeext.HoldNamespace, topic, h.Command)
	}
	err := adminclient.UntilFailure(ctx, h.Topics, put)
	if err == nil && h.stop != nil {
		err = h.stop(context.WithoutCancel(ctx))
	}
	if err != nil {
		return fmt.Errorf("tell the name servers to hold sends: %w", err)
	}
	hosts := map[string][]string{}
	if err := run.checkHeld(ctx, h.Topics, hosts, o); err != nil {
		return err
	}
	run.Printf("Sends are held. Waiting %v for the producers to learn that.\n", o.RouteWait)
	clock.Sleep(ctx, run.Client.Clock, o.RouteWait)
	o.began = run.Client.Clock.Now()
	return run.awaitConsumed(ctx, h.Topics, hosts, o)
}

// awaitConsumed returns once some held topics get no more messages, and their consumers have caught up.
func (run *Runner) awaitConsumed(ctx context.Context, topics []string, hosts map[string][]string, o Options) error {
	return run.awaitSteady(ctx, o, "messages still arrive in the ordered topics", func() (string, error) {
		if err := run.checkHeld(ctx, topics, hosts, o); err != nil { // A name server may have lost its file.
			return "", err
		}
		all, err := run.positions(ctx, hosts, o)
		return fmt.Sprint(all), cmp.Or(err, checkCaughtUp(all))
	})
}

// Routes returns a topic's route on each name server. It is empty where the topic is unknown.
func (run *Runner) Routes(ctx context.Context, topic string) (routes []*body.TopicRouteData, _ error) {
	err := run.Client.ForEachNameServer(func(addr string) error {
		route, err := run.nameServer(addr).Route(ctx, topic)
		if adminclient.Code(err) == code.TopicNotExist {
			route = &body.TopicRouteData{}
			err = nil
		}
		if err == nil { // Apache's name servers have no order.
			slices.SortFunc(route.QueueDatas, func(a, b body.QueueData) int {
				return cmp.Compare(a.BrokerName, b.BrokerName)
			})
		}
		routes = append(routes, route)
		return err
	})
	return routes, err
}

// checkHeld checks the routes on every name server. It adds the groups of each topic to hosts, so
// that a group which leaves the routes is still waited for.
func (run *Runner) checkHeld(ctx context.Context, topics []string, hosts map[string][]string, o Options) error {
	for _, topic := range topics {
		routes, err := run.Routes(ctx, topic)
		if err != nil {
			return err
		}
		hosts[topic] = sortedSet(hosts[topic], hostsIn(routes, o))
		for i, route := range routes {
			listsQueues := route.OrderTopicConf != "" && !routeext.IsNoQueues(route.OrderTopicConf)
			for _, q := range route.QueueDatas {
				if q.Perm&rocketmq.PermWrite != 0 || listsQueues {
					return fmt.Errorf("%w: the name server %s routes sends to %q. It is Apache's, is too old, or has "+
						"lost the hold; stop the producers yourself and give -no-hold",
						errNotHeld, run.Client.NameServers[i], topic)
				}
			}
		}
	}
	return nil
}

// agreedRoutes describes the topics' queues. It fails while the name servers differ in them, or a
// group has no address for sends.
func (run *Runner) agreedRoutes(ctx context.Context, topics, down []string) (string, error) {
	var all strings.Builder
	for _, topic := range topics {
		routes, err := run.Routes(ctx, topic)
		if err != nil {
			return "", err
		}
		for _, route := range routes {
			route.QueueDatas = slices.DeleteFunc(route.QueueDatas, func(q body.QueueData) bool {
				return slices.Contains(down, q.BrokerName)
			})
			for i := range route.QueueDatas { // One name server may hide this under a hold, and another not.
				route.QueueDatas[i].Perm &^= rocketmq.PermWrite
			}
			if !slices.Equal(route.QueueDatas, routes[0].QueueDatas) {
				return "", fmt.Errorf("the name servers differ in the route of %q", topic)
			}
			for _, b := range route.BrokerDatas {
				if b.BrokerAddrs[0] == "" && !slices.Contains(down, b.BrokerName) {
					return "", fmt.Errorf("%s has no master", b.BrokerName)
				}
			}
		}
		fmt.Fprintln(&all, routes[0].QueueDatas)
	}
	return all.String(), nil
}
