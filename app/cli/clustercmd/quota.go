package clustercmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/base/typed"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

const quotaDetails = `A subject is User:NAME, Topic:NAME or Group:NAME. Each broker group counts by itself, and a limit
of 0 removes a quota.

  messagesIn, bytesIn     sent per second, by a user or to a topic
  messagesOut, bytesOut   received per second, for any subject
  connections             a user's connections to one broker
  timers, transactions    a user's waiting timer messages and open transactions`

func quotaCommand(env cli.Env) cli.Command {
	const brief = "list, set and delete the quotas of users, topics and consumer groups"
	return cli.Command{Name: "quota", Brief: brief, Sub: []cli.Command{
		subcommand(env, defineQuotaList, cli.Command{
			Name: "quota list", Operands: "[SUBJECT]", Brief: "list the quotas with their use on each broker group",
			Example: "castor quota list\ncastor quota list User:shop -json",
		}),
		subcommand(env, defineQuotaSet, cli.Command{
			Name: "quota set", Operands: "SUBJECT QUOTA=LIMIT...", Brief: "change the quotas that are named",
			Details: quotaDetails, Example: "castor quota set User:shop messagesIn=5000 bytesIn=10MB",
		}),
		subcommand(env, defineQuotaDelete, cli.Command{
			Name: "quota delete", Operands: "SUBJECT", Brief: "remove all quotas of a user, topic or consumer group",
			Example: "castor quota delete Group:reports",
		}),
	}}
}

type quotaInfo struct {
	adminext.QuotaUse
	Broker string `json:"brokerGroup"`
}

// readQuotas returns the quotas of the command line's subject, or else all. It gives the operand
// the brokers' spelling.
func (t *tool) readQuotas(ctx context.Context) (*adminclient.Roster, []quotaInfo, error) {
	if t.operand != "" {
		kind, name, err := schema.ParseQuotaSubject(t.operand)
		if err != nil {
			return nil, nil, err
		}
		t.operand = schema.QuotaSubjects[kind] + ":" + name
	}
	r, err := t.roster(ctx)
	if err != nil {
		return nil, nil, err
	}
	list := []quotaInfo{}
	err = t.askMasters(r, func(b adminclient.Broker) error {
		uses, err := t.client.Quotas(ctx, b.Addr, t.operand)
		for _, u := range uses {
			if t.operand == "" || t.operand == u.Subject {
				list = append(list, quotaInfo{u, b.Name})
			}
		}
		return err
	})
	slices.SortStableFunc(list, func(a, b quotaInfo) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Kind, b.Kind))
	})
	return r, list, err
}

func defineQuotaList(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		r, list, err := t.readQuotas(ctx)
		if err != nil {
			return err
		}
		t.warnOfMissing(ctx, r, t.operand)
		rows := table{{"SUBJECT", "QUOTA", "BROKER GROUP", "LIMIT", "USE", "THROTTLED"}}
		for _, q := range list {
			show := asText[int64]
			if adminext.CountsBytes(q.Kind) {
				show = printable.Size
			}
			rows.add(q.Subject, q.Kind, q.Broker, show(q.Limit), show(int64(math.Round(q.Use))), asText(q.Throttled))
		}
		return t.printResult(*asJSON, list, rows.String)
	}
}

// parseQuota reads a subject and words such as bytesIn=10MB.
func parseQuota(subject string, words []string) (map[string]int64, error) {
	limits := map[string]int64{}
	for _, word := range words {
		kind, text, _ := strings.Cut(word, "=")
		limit, err := strconv.ParseInt(text, 10, 64)
		isNumber := err == nil
		if adminext.CountsBytes(kind) {
			limit, isNumber = typed.Number(text, typed.Bytes)
		}
		_, twice := limits[kind]
		switch kinds := adminext.QuotaKinds[:]; {
		case !slices.Contains(kinds, kind):
			return nil, fmt.Errorf("there is no quota %.40q%s",
				kind, cmp.Or(nearest.Hint(kind, kinds), "; -h lists them"))
		case twice:
			return nil, fmt.Errorf("the quota %s is given twice", kind)
		case !isNumber:
			return nil, fmt.Errorf("%.40q needs a whole number, as in messagesIn=5000 or bytesIn=10MB", word)
		}
		limits[kind] = limit
	}
	err := schema.ValidateQuota(adminext.Quota{Subject: subject, Limits: limits})
	return limits, cmp.Or(err, cli.CheckResource(subject))
}

// changesQuotas reports whether any master lacks one of the limits.
func changesQuotas(r *adminclient.Roster, have []quotaInfo, limits map[string]int64) bool {
	present := map[[2]string]int64{}
	for _, q := range have {
		present[[2]string{q.Broker, q.Kind}] = q.Limit
	}
	for _, b := range r.Masters() {
		for kind, limit := range limits {
			if present[[2]string{b.Name, kind}] != limit {
				return true
			}
		}
	}
	return false
}

func defineQuotaSet(*flag.FlagSet) func(context.Context, *tool) error {
	return func(ctx context.Context, t *tool) error {
		limits, err := parseQuota(t.operand, t.operands[1:])
		if err != nil {
			return err
		}
		r, have, err := t.readQuotas(ctx)
		if err != nil {
			return err
		}
		if !changesQuotas(r, have, limits) {
			return t.nothingToDo(plain(t.operand) + " has these quotas already")
		}
		if err := t.editor(r).SetQuotas(ctx, adminext.Quota{Subject: t.operand, Limits: limits}); err != nil {
			return err
		}
		t.warnOfMissing(ctx, r, t.operand)
		return t.done(r, "Set the quotas of %s. Each broker group counts by itself.", plain(t.operand))
	}
}

func defineQuotaDelete(flags *flag.FlagSet) func(context.Context, *tool) error {
	confirm := confirmFlag(flags)
	return func(ctx context.Context, t *tool) error {
		r, have, err := t.readQuotas(ctx)
		if err != nil {
			return err
		}
		if len(have) == 0 {
			return t.nothingToDo(plain(t.operand) + " has no quota")
		}
		if err := confirm(ctx, t, func() string { return t.operand + " loses all its quotas." }); err != nil {
			return err
		}
		none := adminext.Quota{Subject: t.operand, Limits: adminclient.NoLimits()}
		if err := t.editor(r).SetQuotas(ctx, none); err != nil {
			return err
		}
		return t.done(r, "Deleted the quotas of %s.", plain(t.operand))
	}
}
