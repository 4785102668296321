package kubecmd

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/textfile"
)

func runKeep(env cli.Env, args []string) error {
	flags := flag.NewFlagSet("castor kube keep", flag.ContinueOnError)
	from := flags.String("from", "", "the `file` that the chart's values give")
	to := flags.String("to", "", "the server's own `file`, on its volume")
	asJSON := cli.JSONFlag(flags)
	if err := cli.Parse(flags, args); err != nil {
		return usageError(err)
	}
	if *from == "" || *to == "" {
		return usageError(errors.New("give both -from and -to"))
	}
	text, err := textfile.Read(*from)
	if err != nil {
		return err
	}
	properties, err := conf.ParseProperties(text)
	if err != nil {
		return fmt.Errorf("read %s: %w", *from, err)
	}
	plain := settings{}
	variables := settings{}
	for _, p := range properties {
		if !conf.IsSecret(p.Key) {
			plain[p.Key] = p.Value
		} else if name := conf.Variable(p.Key); env.Getenv(name) == "" { // A variable overrides the file.
			variables[name] = p.Value
		}
	}
	if err := os.MkdirAll(filepath.Dir(*to), 0o700); err != nil {
		return err
	}
	kept, err := host.WriteKeepingChanges(*to, *to+".base", plain)
	if err != nil {
		return err
	}
	if *asJSON {
		return cli.PrintJSON(env.Stdout, cli.Object{"kept": kept, "variables": variables})
	}
	if len(kept) > 0 {
		env.Remarkf("These settings keep the values that commands have given them: %s", strings.Join(kept, ", "))
	}
	var script strings.Builder
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		fmt.Fprintln(&script, cmdline.Build("export %s=%s", name, variables[name]))
	}
	return env.Print(script.String())
}
