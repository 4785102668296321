package clustercmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/cluster"
)

// HostListCommand returns castor host list, which runs in env.
func HostListCommand(env cli.Env) cli.Command {
	return subcommand(env, defineHostList, cli.Command{
		Name: "host list", Brief: "list the hosts with their parts, their roles and the floating IP",
		Details: "The exit code is 3 if the state of a host is unknown. castor status judges the whole cluster.",
		Example: "castor host list\ncastor host list -json",
	})
}

func defineHostList(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		s, err := status.Read(ctx, t.client, status.Options{Cluster: t.cluster})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.NameServers, func(n status.NameServerStatus) bool { return n.Error == "" }) {
			return s.Err()
		}
		if len(s.Groups) == 0 {
			t.noteGap(s.Err()) // Only brokers name the other servers.
		}
		if s.Refused {
			t.gaps = append(t.gaps, s.Problems[0].Text)
		}
		for _, h := range s.Hosts {
			if h.Health == status.HealthUnknown {
				t.noteGap(fmt.Errorf(
					"the health of the host %s is unknown, because this command cannot or may not ask a server on it",
					h.Name))
			}
		}
		return t.printResult(*asJSON, s.Hosts, func() string { return hostsText(s.Hosts) })
	}
}

// hostsText has a row for each host, and then a line for each part that is not up.
func hostsText(hosts []status.Host) string {
	rows := table{{"HOST", "STATE", "ROLE", "FLOATING IP", "UP", "NOT UP"}}
	details := ""
	for _, h := range hosts {
		var up, others []string
		for _, p := range h.Parts {
			if p.Health == status.HealthUp {
				up = append(up, cmp.Or(p.Pod.Name, p.Kind))
				continue
			}
			others = append(others, fmt.Sprintf("%s (%s)", cmp.Or(p.Pod.Name, p.Kind), p.Health))
			server := p.Pod.After(p.Addr)
			line := fmt.Sprintf("%s %s is %s: %s", p.Kind, server, p.Health, cluster.WithoutCodes(p.Detail))
			details += plain(line) + "\n"
		}
		floating := h.FloatingIP
		if floating == "" && h.FloatingIPUnknown {
			floating = unknownCell
		}
		rows.add(h.Label(), string(h.Health), h.Role, floating, strings.Join(up, ","), strings.Join(others, ", "))
	}
	if details == "" {
		return rows.String()
	}
	return rows.String() + "\n" + details
}
