package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

func defineHistory(flags *flag.FlagSet) func(context.Context, *tool) error {
	var q adminext.HistoryQuery
	flags.StringVar(&q.Subject, "subject", "",
		"only changes of this `name`, which may follow Topic:, Group:, User: or Broker:, and end with *")
	flags.StringVar(&q.User, "user", "", "only changes by this `user`")
	flags.IntVar(&q.Limit, "count", adminclient.DefaultHistoryEvents, "the `number` of recent changes to show")
	since := flags.String("since", "", "only changes from this `time` on: ISO 8601, or a duration such as 15m")
	until := flags.String("until", "", "only changes before this `time`")
	asJSON := flags.Bool("json", false, "print JSON")
	return func(ctx context.Context, t *tool) (err error) {
		now := time.Now()
		zone := t.Zone()
		millis := func(name, text string) int64 {
			if text == "" {
				return 0
			}
			at, parseErr := cli.ParseTime(text, now, zone, cli.Past)
			if parseErr != nil {
				err = cmp.Or(err, fmt.Errorf("%s: %w", name, parseErr))
			}
			return max(at.UnixMilli(), 1)
		}
		q.SinceMs = millis("-since", *since)
		q.UntilMs = millis("-until", *until)
		if err != nil {
			return err
		} else if q.UntilMs != 0 && q.UntilMs <= q.SinceMs {
			return errors.New("-until must be later than -since")
		}
		h, err := t.client.History(ctx, q)
		if err != nil {
			return err
		}
		if len(h.Events) == 0 { // A name that has events may have been deleted since.
			if r, err := t.client.Roster(ctx); err == nil {
				t.warnOfMissing(ctx, r, q.Subject, "User:"+q.User)
			}
		}
		text := h.Text(cmp.Or(zone, time.UTC))
		if *asJSON {
			text, err = indentedJSON(h)
		}
		if err = cmp.Or(err, t.Print(text)); err == nil && len(h.Gaps) > 0 {
			return &cli.Exit{Code: incompleteCode, Err: h.Incomplete()}
		}
		return err
	}
}
