package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"strings"

	"github.com/castor-mq/castor/internal/admin/status"
	"github.com/castor-mq/castor/internal/cli/mqadmin"
	"github.com/castor-mq/castor/internal/cluster"
)

// statusFlags adds the flags that select servers. The result is valid once they are parsed.
func statusFlags(flags *flag.FlagSet) *status.Options {
	o := &status.Options{CompareSettings: true}
	flags.StringVar(&o.Cluster, "cluster", "", "only the brokers of this `cluster`")
	flags.Func("controllers", "`addresses` of controllers that no running broker names", func(list string) error {
		o.Controllers = cluster.SplitAddrs(list)
		return nil
	})
	return o
}

func defineStatus(flags *flag.FlagSet) func(context.Context, *tool) error {
	o, asJSON := statusFlags(flags), flags.Bool("json", false, "print JSON")
	noProbes := flags.Bool("no-probes", false, "send no messages to test the paths of clients")
	return func(ctx context.Context, t *tool) error {
		if !*noProbes {
			o.Prober = new(status.Prober)
		}
		s, err := status.Read(ctx, t.client, *o)
		if err != nil {
			return err
		}
		text := statusText(s)
		if *asJSON {
			text, err = indentedJSON(s)
		}
		return cmp.Or(err, t.Print(text), s.Err())
	}
}

func statusText(s *status.Status) string {
	var b strings.Builder
	mqadmin.WriteStatus(&b, s)
	return b.String()
}

func indentedJSON(v any) (string, error) {
	text, err := json.MarshalIndent(v, "", "  ")
	return string(text) + "\n", err
}
