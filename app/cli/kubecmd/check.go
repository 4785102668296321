package kubecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
)

func runCheck(ctx context.Context, env cli.Env, args []string) error {
	flags := flag.NewFlagSet("castor kube check", flag.ContinueOnError)
	nameServers := cli.NameServerFlag(flags)
	asJSON := cli.JSONFlag(flags)
	var w wanted
	w.define(flags)
	if err := cli.Parse(flags, args); err != nil {
		return usageError(err)
	}
	if err := w.checkFlags(flags); err != nil {
		return usageError(err)
	}
	client, closeAll, err := env.Connect(*nameServers)
	if err != nil {
		return usageError(err)
	}
	defer closeAll()
	v := &verdict{wanted: &w}
	w.load(v, env.Getenv)
	w.loadLast()
	r, err := observe(ctx, client, v)
	if err != nil {
		return err
	}
	v.judge(r)
	if len(v.refusals) > 0 {
		err = errors.New("the change is refused")
	}
	if *asJSON {
		result := cli.Object{"clusterAnswers": r.answers(), "refusals": v.refusals, "notes": v.notes}
		return cmp.Or(cli.PrintJSON(env.Stdout, result), err)
	}
	for _, f := range v.refusals {
		f.print(env, "refused")
	}
	if err != nil {
		return err
	}
	for _, f := range v.notes {
		f.print(env, "note")
	}
	if !r.answers() {
		return env.Print("The cluster does not answer, so the change was not compared with it.\n")
	}
	return env.Print("The sizes, stores and retention of the servers that answer allow the change.\n")
}

func (f *finding) print(env cli.Env, kind string) {
	env.Remarkf("%s: %s", kind, f.Text)
	for _, command := range f.Commands {
		env.Remarkf("    %s", command)
	}
}

// observe asks the cluster. It looks at every cluster name, because the wanted one may be new.
func observe(ctx context.Context, c *adminclient.Client, v *verdict) (*running, error) {
	s, err := status.Read(ctx, c, status.Options{Controllers: v.controllerAddrs(), WithoutAlerts: v.proxies > 0})
	if err != nil {
		return nil, err
	}
	r := ownPart(s, v.wanted)
	ask := func(set, addr, failure string, get func(context.Context, string) (settings, error)) {
		if failure != "" || v.settings[set] == nil {
			return
		}
		if values, err := get(ctx, addr); err != nil {
			v.note("the settings of %s were not compared: %v", addr, err)
		} else {
			r.settings[set] = append(r.settings[set], values)
		}
	}
	for _, n := range r.nameServers {
		if n.Version != adminclient.VersionUnknown {
			ask(status.PartNameServer, n.Addr, n.Error, c.NameServerConfig)
		}
	}
	for _, q := range r.quorums {
		for _, m := range q.Members {
			ask(status.PartController, m.Addr, m.Error, c.ControllerConfig)
		}
	}
	return r, ctx.Err()
}
