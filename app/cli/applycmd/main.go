package applycmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/textfile"
)

// tool is the environment of one command.
type tool struct {
	cli.Env
	client  *adminclient.Client
	cluster string // It is empty if the name servers are to know only one.
}

// ExportCommand returns castor export, which runs in env.
func ExportCommand(env cli.Env) cli.Command {
	return bind(env, defineExport, cli.Command{
		Name: "export", Brief: "write a cluster's topics, consumer groups, users and quotas as YAML",
		Example: "castor export -n 127.0.0.1:9876 -o cluster.yaml",
	})
}

// ApplyCommand returns castor apply, which runs in env.
func ApplyCommand(env cli.Env) cli.Command {
	return bind(env, defineApply, cli.Command{
		Name: "apply", Brief: "give a cluster the topics, consumer groups, users and quotas of a YAML file",
		Example: "castor apply -f cluster.yaml -dry-run\ncastor apply -f cluster.yaml -prune",
	})
}

// bind gives a command its Run. define adds the flags, and returns what runs once they are parsed.
func bind(env cli.Env, define func(*flag.FlagSet) func(context.Context, *tool) error, c cli.Command) cli.Command {
	c.Run = func(ctx context.Context, args []string) error {
		flags := flag.NewFlagSet("castor "+c.Name, flag.ContinueOnError)
		flags.SetOutput(env.Stderr)
		nameServers := cli.NameServerFlag(flags)
		run := define(flags)
		cluster := flags.String("c", "", "the `cluster`, if the name servers know several")
		cli.Long(flags, "c", "cluster")
		if err := cli.Parse(flags, args); err != nil {
			return err
		}
		client, closeAll, err := env.Connect(*nameServers)
		if err != nil {
			return err
		}
		defer closeAll()
		if *cluster != "" {
			client.Cluster = ""
		}
		return run(ctx, &tool{env, client, cmp.Or(*cluster, client.Cluster)})
	}
	return c
}

func defineExport(flags *flag.FlagSet) func(context.Context, *tool) error {
	path := flags.String("o", "", "replace this `file` once the export is complete, instead of printing it")
	cli.Long(flags, "o", "output")
	like := flags.String("like", "", "the `brokername` of the broker group to follow where the groups disagree")
	asJSON := flags.Bool("json", false, "write JSON, which apply also reads")
	return func(ctx context.Context, t *tool) error {
		if info, err := os.Lstat(*path); err == nil && !info.Mode().IsRegular() {
			return fmt.Errorf("-o: %s is no regular file", *path)
		}
		s, err := t.survey(ctx, adminclient.Kinds)
		if err != nil {
			return err
		}
		d, notes, err := export(s, *like)
		if err != nil {
			return err
		}
		text, err := encode(d)
		if *asJSON {
			text, err = encodeJSON(d)
		}
		if err != nil {
			return err
		}
		for _, note := range append(s.notes, notes...) {
			t.Remarkf("%s", note)
		}
		if *path != "" {
			return cli.WriteFile(*path, text)
		}
		return t.Print(string(text))
	}
}

// applyOptions are the flags of castor apply.
type applyOptions struct {
	path               string
	dryRun, prune, yes bool
}

func defineApply(flags *flag.FlagSet) func(context.Context, *tool) error {
	var o applyOptions
	flags.StringVar(&o.path, "f", "", "the YAML `file`")
	cli.Long(flags, "f", "file")
	flags.BoolVar(&o.dryRun, "dry-run", false, "show the differences and change nothing")
	flags.BoolVar(&o.prune, "prune", false, "also remove what the file's sections do not list")
	flags.BoolVar(&o.yes, "yes", false, "do not ask")
	return func(ctx context.Context, t *tool) error {
		if o.path == "" {
			return errors.New("name the file with -f; castor export writes one")
		}
		text, err := textfile.Read(o.path)
		if err != nil {
			return err
		}
		f := decode(o.path, text)
		f.readPasswords(t.Env)
		if err := f.err(); err != nil {
			return err
		}
		return t.apply(ctx, f, o)
	}
}
