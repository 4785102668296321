package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
)

// statusFlags adds the flags that select servers. The result is valid once they are parsed.
func statusFlags(flags *flag.FlagSet) *status.Options {
	o := &status.Options{CompareSettings: true, JudgeConsumers: true}
	flags.StringVar(&o.Cluster, "cluster", "", "only the brokers of this `cluster`")
	flags.Func("controllers", "`addresses` of controllers that no running broker names", func(list string) error {
		o.Controllers = cluster.SplitAddrs(list)
		return nil
	})
	return o
}

func defineStatus(flags *flag.FlagSet) func(context.Context, *tool) error {
	o := statusFlags(flags)
	asJSON := flags.Bool("json", false, "print JSON")
	noProbes := flags.Bool("no-probes", false, "send no messages to test the paths of clients")
	wait := flags.Duration("wait", 0, "wait this long until the cluster is healthy, and all its servers are in service")
	return func(ctx context.Context, t *tool) error {
		if !*noProbes {
			o.Prober = new(status.Prober)
		}
		s, missing, err := awaitStatus(ctx, t, *o, *wait)
		if err != nil {
			return err
		}
		text := statusText(s)
		if *asJSON {
			text, err = indentedJSON(s)
		}
		if !*asJSON && missing != nil { // A terminal must show the verdict last.
			t.Remarkf("castor status: %v", missing)
			missing = &cli.Exit{Code: 1}
		}
		return cmp.Or(err, t.Print(text), missing)
	}
}

// awaitStatus reads the status until nothing is missing or the time is over. Without a time, it
// reads once, and only the problems count as missing.
func awaitStatus(
	ctx context.Context, t *tool, o status.Options, limit time.Duration,
) (s *status.Status, missing, err error) {
	const pause = 500 * time.Millisecond
	var shown string
	for end := time.Now().Add(limit); ; {
		if s, err = status.Read(ctx, t.client, o); err != nil {
			return nil, nil, err
		}
		if limit <= 0 {
			return s, s.Err(), nil
		}
		if missing = s.Incomplete(); missing == nil {
			return s, nil, nil
		}
		if time.Now().After(end) {
			return s, fmt.Errorf("the cluster is not ready after %v: %w", limit, missing), nil
		}
		if missing.Error() != shown {
			shown = missing.Error()
			t.Remarkf("waiting: %s", shown)
		}
		if !clock.Pause(ctx, pause) {
			return nil, nil, ctx.Err()
		}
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
