package adminclient

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// Holds returns, for each topic whose sends are held, their owner. See HoldCommand.
func (c *Client) Holds(ctx context.Context) (map[string]string, error) {
	return c.KVTable(ctx, routeext.HoldNamespace)
}

// HoldCommand returns the command line of a hold's owner. `castor group` records only its arguments.
func HoldCommand(owner string) string {
	if !IsGroupHold(owner) {
		return printable.Line(owner) // MoveCommand has built it.
	}
	return GroupCommand(owner).String()
}

// GroupCommand is HoldCommand for an owner for which IsGroupHold is true, such as "add broker-b".
func GroupCommand(owner string) cmdline.Line {
	verb, group, _ := strings.Cut(owner, " ")
	return cmdline.Build("castor group %s %s", verb, group)
}

// IsGroupHold reports whether the owner of a hold is `castor group`, and not a move.
func IsGroupHold(owner string) bool { return owner != "" && !strings.HasPrefix(owner, "castor ") }

// kvTables returns a namespace as each name server has it, or that server's error.
func (c *Client) kvTables(ctx context.Context, namespace string) ([]map[string]string, []error) {
	if len(c.NameServers) == 0 {
		return nil, []error{cluster.ErrNoNameServer}
	}
	tables := make([]map[string]string, len(c.NameServers))
	errs := make([]error, len(c.NameServers))
	cluster.Parallel(c.NameServers, func(i int, addr string) { tables[i], errs[i] = c.kvTableAt(ctx, addr, namespace) })
	return tables, errs
}

// KVTable returns the keys that any name server has in a namespace. It fails if none answers.
func (c *Client) KVTable(ctx context.Context, namespace string) (map[string]string, error) {
	tables, errs := c.kvTables(ctx, namespace)
	if !slices.Contains(errs, nil) {
		return nil, errs[0]
	}
	all := map[string]string{}
	for _, table := range tables {
		maps.Copy(all, table)
	}
	return all, nil
}
