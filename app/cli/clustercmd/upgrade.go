package clustercmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/format"
)

const upgradeDetails = `Run it when every server has the new release. It turns on the new features, and no server can go
back afterwards. It changes nothing while a controller is down or a server has an earlier release,
and it can be repeated.`

func upgradeCommand(env cli.Env) cli.Command {
	finish := bind(env, defineUpgradeFinish, cli.Command{
		Name: "upgrade finish", Brief: "raise the controllers and brokers to this release's format level",
		Details: upgradeDetails, Example: "castor upgrade finish -dry-run\ncastor upgrade finish",
	})
	finish.Name = "finish"
	return cli.Command{Name: "upgrade", Brief: "finish an upgrade of the cluster", Sub: []cli.Command{finish}}
}

func defineUpgradeFinish(flags *flag.FlagSet) func(context.Context, *tool) error {
	o := statusFlags(flags)
	o.CompareSettings = false
	action := newActionFlags(flags)
	return func(ctx context.Context, t *tool) error {
		s, err := status.CheckUpgrade(ctx, t.client, *o)
		if err != nil {
			return err
		}
		result := cli.Object{"formatLevel": format.Current, "dryRun": *action.dryRun}
		if *action.dryRun {
			t.noteGap(s.BeyondUpgrade())
			result["unfinished"] = append([]string{}, s.UnfinishedUpgrades...)
			return t.printResult(*action.asJSON, result, func() string {
				return fmt.Sprintf("The running servers support format level %d. Still below it: %s.\n%s",
					format.Current, plain(cmp.Or(strings.Join(s.UnfinishedUpgrades, ", "), "none")), dryRunNote)
			})
		}
		err = action.agree.confirm(ctx, t, func() string {
			return "No controller or broker can return to an earlier release afterwards."
		})
		if err != nil {
			return err
		}
		finished, err := status.FinishUpgrade(ctx, t.client, *o)
		result["finished"] = append([]string{}, finished...)
		var text strings.Builder
		for _, name := range finished {
			fmt.Fprintf(&text, "%s is at format level %d.\n", plain(name), format.Current)
		}
		if err == nil {
			text.WriteString("The upgrade is finished.\n")
		}
		return cmp.Or(err, t.printResult(*action.asJSON, result, text.String))
	}
}
