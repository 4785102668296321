package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/printable"
)

// pollInterval is the time between two looks at the cluster while a command waits.
const pollInterval = 300 * time.Millisecond

// Commands returns the subcommands of castor host, which run in env.
func Commands(env cli.Env) []cli.Command {
	return []cli.Command{bind(env, "host", (*tool).drain, time.Minute, cli.Command{
		Name: "drain", Operands: "HOST", Example: "castor host drain mq1",
		Brief:   "move the master and the clients off a host, so that it can be stopped without an alert",
		Details: "It is refused if the cluster cannot spare the host. The drain lasts until castor host resume.",
	}), bind(env, "host", (*tool).resume, 10*time.Minute, cli.Command{
		Name: "resume", Operands: "HOST", Example: "castor host resume mq1",
		Brief: "wait until a drained host has caught up, and return it to service",
	}), bind(env, "host", (*tool).replace, 24*time.Hour, cli.Command{
		Name: "replace", Operands: "OLD NEW", Example: "castor host replace mq0 mq3",
		Brief: "give a new host the place of one that is lost or stopped",
		Details: `Run castor init with the new list of hosts first, and install the new host's folder. This command
waits until that host has copied the log. It can be repeated.`,
	})}
}

// tool is the environment of one subcommand.
type tool struct {
	cli.Env
	client  *adminclient.Client
	timeout time.Duration
	yes     bool // The command does not ask.
	finish  bool // The clients are ready for a new authority.
	// watcher replaces client for looks at the cluster, unless it is nil.
	watcher *adminclient.Client
}

// yesFlag belongs to a subcommand that asks a question.
func (t *tool) yesFlag(flags *flag.FlagSet) { flags.BoolVar(&t.yes, "yes", false, "do not ask") }

// bind gives a subcommand its Run, with the common flags and its own.
func bind(
	env cli.Env, parent string, run func(*tool, context.Context, []string) error, timeout time.Duration, c cli.Command,
	ownFlags ...func(*tool, *flag.FlagSet),
) cli.Command {
	c.Run = func(ctx context.Context, args []string) error {
		flags := flag.NewFlagSet("castor "+parent+" "+c.Name, flag.ContinueOnError)
		flags.SetOutput(env.Stderr)
		t := &tool{Env: env}
		nameServers := cli.NameServerFlag(flags)
		flags.DurationVar(&t.timeout, "timeout", timeout, "the longest wait for each step")
		for _, add := range ownFlags {
			add(t, flags)
		}
		hosts, err := cli.ParseOperands(flags, args, c.Operands)
		if err != nil {
			return err
		}
		if t.timeout <= 0 {
			return errors.New("-timeout must be above 0")
		}
		client, closeAll, err := env.Connect(*nameServers)
		if err != nil {
			return err
		}
		defer closeAll()
		if err := client.RequireInside(ctx); err != nil {
			return err
		}
		t.client = client
		return run(t, ctx, hosts)
	}
	return c
}

func (t *tool) printf(format string, args ...any) {
	_ = t.Print(printable.Sprintf(format, args...) + "\n")
}

// view is the status of a cluster that has at least one broker group.
type view struct{ *status.Status }

func (t *tool) look(ctx context.Context) (view, error) {
	s, err := status.Read(ctx, cmp.Or(t.watcher, t.client), status.Options{WithoutAlerts: true})
	if err == nil && len(s.Groups) == 0 {
		err = s.Err()
	} else if err == nil {
		err = view{s}.checkAdmitted()
	}
	return view{s}, err
}

// checkAdmitted fails if a broker group shows its state at no replica, and one of them refuses this user.
// Any other check would blame the cluster.
func (v view) checkAdmitted() error {
	for _, g := range v.Groups {
		refusing := slices.IndexFunc(g.Replicas, func(r status.ReplicaStatus) bool { return r.Refused })
		isShown := slices.ContainsFunc(g.Replicas, func(r status.ReplicaStatus) bool { return r.Error == "" })
		if refusing >= 0 && !isShown {
			return fmt.Errorf("%s refuses this user: %s", g.Replicas[refusing].Addr, g.Replicas[refusing].Error)
		}
	}
	return nil
}

// lookForHost returns a view that has the replicas of a host, if there are any. Only the
// controllers' leader lists those that are down, and a lost host may have been that leader.
func (t *tool) lookForHost(ctx context.Context, host string) (view, error) {
	v, err := t.look(ctx)
	if err != nil || len(v.groupsOn(host)) > 0 || v.checkLeaders() == nil {
		return v, err
	}
	if v, err = t.await(ctx, view.checkLeaders); err != nil {
		return v, fmt.Errorf("nothing was changed, because %w", err)
	}
	return v, nil
}

// checkLeaders fails unless the leader of each quorum has listed its replicas.
func (v view) checkLeaders() error {
	for _, q := range v.Quorums {
		if q.Error != "" {
			return fmt.Errorf("the controllers have not listed the replicas: %s", q.Error)
		}
	}
	return nil
}

// await looks at the cluster until pending finds nothing to wait for, and says once what it waits for.
func (t *tool) await(ctx context.Context, pending func(view) error) (v view, _ error) {
	limited, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	var last error
	for {
		next, err := t.look(limited)
		if err == nil {
			v = next
			err = pending(next)
		}
		switch {
		case err == nil:
			return v, nil
		case last == nil && limited.Err() == nil:
			t.printf("waiting, because %v", err)
		}
		if last == nil || limited.Err() == nil {
			last = err
		}
		if !clock.Pause(limited, pollInterval) {
			return v, last
		}
	}
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

func isOn(addr, host string) bool { return netw.SameHost(hostOf(addr), host) }

// replicasOn returns the replicas of a group that the controllers know on a host, running or not.
func replicasOn(g status.GroupStatus, host string) []status.ReplicaStatus {
	return slices.DeleteFunc(slices.Clone(g.Replicas), func(r status.ReplicaStatus) bool {
		return !isOn(r.Addr, host)
	})
}

// groupsOn returns the broker groups that have a replica on a host.
func (v view) groupsOn(host string) []status.GroupStatus {
	return slices.DeleteFunc(slices.Clone(v.Groups), func(g status.GroupStatus) bool {
		return len(replicasOn(g, host)) == 0
	})
}

// checkKnown fails unless a broker runs, or has run, on a host.
func (v view) checkKnown(host string) error {
	if len(v.groupsOn(host)) > 0 {
		return nil
	}
	var hosts []string
	for _, g := range v.Groups {
		for _, r := range g.Replicas {
			hosts = append(hosts, hostOf(r.Addr))
		}
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	return fmt.Errorf("the cluster has no host %q%s; its hosts are %s",
		host, nearest.Hint(host, hosts), strings.Join(hosts, ", "))
}

func masterOf(g status.GroupStatus) *status.ReplicaStatus {
	i := slices.IndexFunc(g.Replicas, func(r status.ReplicaStatus) bool { return r.Master && r.Error == "" })
	if i >= 0 {
		return &g.Replicas[i]
	}
	return nil
}

// isFit reports whether a replica runs, is healthy and has all acknowledged messages.
func isFit(r status.ReplicaStatus) bool {
	return r.Error == "" && r.Unhealthy == "" && r.InSync != nil && *r.InSync
}

// checkCaughtUp fails unless each of some groups has a fit replica on a host.
func checkCaughtUp(groups []status.GroupStatus, host string) error {
	for _, g := range groups {
		if !slices.ContainsFunc(replicasOn(g, host), isFit) {
			return fmt.Errorf("the host is not ready for service: %s has no replica in sync on %s", g.Name, host)
		}
	}
	return nil
}
