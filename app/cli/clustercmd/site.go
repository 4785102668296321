package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
)

// SiteListCommand returns castor site list, which runs in env.
func SiteListCommand(env cli.Env) cli.Command {
	return subcommand(env, defineSiteList, cli.Command{
		Name: "site list", Brief: "show which site has the master, and how far the other is behind",
		Details: "The exit code is 3 if a figure is unknown. castor status judges the whole cluster.",
		Example: "castor site list\ncastor site list -json",
	})
}

func defineSiteList(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		s, err := status.Read(ctx, t.client, status.Options{Cluster: t.cluster, WithoutAlerts: true})
		if err != nil {
			return err
		}
		var sites []status.Site
		rows := table{{"SITE", "BROKER GROUP", "ROLE", "HOSTS", "UP", "IN SYNC", "BEHIND"}}
		for _, g := range s.Groups {
			for _, site := range g.Sites() {
				sites = append(sites, site)
				rows.add(t.siteRow(site)...)
			}
		}
		if sites == nil {
			return cmp.Or(s.Err(), errors.New("no replica has a site; castor init HOST@SITE... gives them one"))
		}
		text := rows.String()
		for _, problem := range s.Problems {
			text += "problem: " + plain(problem.Text) + "\n"
		}
		return t.printResult(*asJSON, sites, func() string { return text })
	}
}

func (t *tool) siteRow(s status.Site) []string {
	role := status.RoleReplica
	inSync := fmt.Sprint(s.InSync)
	behind := (time.Duration(s.BehindMs) * time.Millisecond).String()
	switch {
	case s.Master:
		role = status.RoleMaster
		behind = ""
	case s.BehindMs == status.Unknown:
		behind = unknownCell
		t.gaps = append(t.gaps, fmt.Sprintf("no master of %s says how far %s is behind", s.Group, s.Name))
	case s.BehindBytes == status.Unknown:
		behind = "at least " + behind
	default:
		behind += ", " + printable.Size(s.BehindBytes)
	}
	if s.InSync == status.Unknown {
		inSync = unknownCell
	}
	return []string{s.Name, s.Group, role, strings.Join(s.Hosts, ","), fmt.Sprint(s.Running), inSync, behind}
}
