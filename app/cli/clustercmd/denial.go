package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
)

const denyDecision = "Deny"

const denialDetails = `A denial makes an exception from a wider right. The rule with the most specific resource decides,
and a denial wins a tie. castor user show lists the denials.`

func denyCommand(env cli.Env) cli.Command {
	return subcommand(env, defineDeny, cli.Command{
		Name: "user deny", Operands: "USER", Brief: "forbid a user something, or lift such a denial",
		Details: denialDetails,
		Example: "castor user deny shop -consume OrdersAudit\ncastor user deny shop -consume OrdersAudit -lift\n" +
			"castor user deny shop -right 'Topic:Orders*=Delete' -source 10.8.0.0/16",
	})
}

func checkCommand(env cli.Env) cli.Command {
	return subcommand(env, defineCheck, cli.Command{
		Name: "user check", Operands: "USER", Brief: "say whether a user is allowed or denied something, and why",
		Details: "The exit code is 1 if anything is denied.",
		Example: "castor user check shop -consume Orders -group shop",
	})
}

// rightFlags adds the flags that name rights. The result has one action in each entry.
func rightFlags(flags *flag.FlagSet) func() ([]body.PolicyEntryInfo, error) {
	grants := flag.NewFlagSet("", flag.ContinueOnError)
	named := grantFlags(grants)
	flags.Var(grants.Lookup("produce").Value, "produce", "sending to this `topic`; may be repeated")
	flags.Var(grants.Lookup("consume").Value, "consume", "consuming this `topic`; may be repeated")
	flags.Var(grants.Lookup("group").Value, "group", "consuming as this consumer `group`; may be repeated")
	flags.Var(grants.Lookup("allow").Value, "right", grants.Lookup("allow").Usage)
	return func() (list []body.PolicyEntryInfo, _ error) {
		for _, e := range named.granted {
			actions, _ := auth.ParseActions(e.Actions) // The flags have checked them.
			for action := auth.Pub; action <= auth.List; action <<= 1 {
				if actions&action != 0 {
					list = append(list, body.PolicyEntryInfo{Resource: e.Resource, Actions: action.Names()})
				}
			}
		}
		if len(list) == 0 {
			return nil, errors.New("name a right with -produce, -consume, -group or -right")
		}
		return list, nil
	}
}

// withDenial returns an ACL with the actions of a denial, or without them if lift is set.
func withDenial(old body.AclInfo, denial body.PolicyEntryInfo, lift bool) body.AclInfo {
	acl := body.AclInfo{Subject: old.Subject}
	custom := body.PolicyInfo{PolicyType: customPolicy}
	for _, p := range old.Policies {
		if p.PolicyType == customPolicy {
			custom.Entries = slices.Clone(p.Entries)
		} else {
			acl.Policies = append(acl.Policies, p)
		}
	}
	i := slices.IndexFunc(custom.Entries, func(e body.PolicyEntryInfo) bool {
		return e.Resource == denial.Resource && e.Decision == denyDecision &&
			slices.Equal(slices.Sorted(slices.Values(e.SourceIps)), slices.Sorted(slices.Values(denial.SourceIps)))
	})
	if i < 0 {
		i = len(custom.Entries)
		custom.Entries = append(custom.Entries, denial)
	}
	named, _ := auth.ParseActions(denial.Actions)
	actions, _ := auth.ParseActions(custom.Entries[i].Actions)
	actions |= named
	if lift {
		actions &^= named
	}
	custom.Entries[i].Actions = actions.Names()
	if actions == 0 {
		custom.Entries = slices.Delete(custom.Entries, i, i+1)
	}
	if len(custom.Entries) > 0 {
		acl.Policies = slices.Insert(acl.Policies, 0, custom)
	}
	return acl
}

func defineDeny(flags *flag.FlagSet) func(context.Context, *tool) error {
	rights := rightFlags(flags)
	sources := flags.String("source", "", "only from these `addresses` or networks, with commas")
	lift := flags.Bool("lift", false, "remove the denial, and keep the user's other rules")
	return func(ctx context.Context, t *tool) error {
		denials, err := rights()
		if err != nil {
			return err
		}
		for i := range denials {
			denials[i].Decision = denyDecision
			denials[i].SourceIps = cli.SplitList(*sources, ",")
		}
		rules, err := auth.ParseRules([]body.PolicyInfo{{PolicyType: customPolicy, Entries: denials}})
		if err != nil {
			return err
		}
		denials = (*auth.Policy)(nil).With(rules).Info()[0].Entries // They are now spelled as brokers list them.
		r, present, err := t.presentUser(ctx)
		switch {
		case err != nil:
			return err
		case len(present) == 0:
			return t.userNotFound(ctx)
		case isSuper(present[0].UserInfo) && !*lift:
			return unchanged("%q is a super user, to which no denial applies", t.operand)
		}
		all := updates{}
		for _, u := range present {
			acl := u.acl
			for _, denial := range denials {
				acl = withDenial(acl, denial, *lift)
			}
			all.want(u.Broker, adminclient.Key{Kind: adminclient.KindRules, Name: acl.Subject}, u.acl, acl)
		}
		if len(all) == 0 && *lift {
			return unchanged("the user %q has no such denial; castor user show lists its rules", t.operand)
		} else if len(all) == 0 {
			return unchanged("the user %q has these denials already", t.operand)
		}
		if err := t.write(ctx, r, adminclient.Shared, all); err != nil {
			return err
		}
		if !*lift {
			t.warnOfMissing(ctx, r, resourcesOf(denials)...)
			t.warnOfDenials(ctx, present[0], denials)
		}
		return t.done(r, "Updated the denials of the user %s.", plain(t.operand))
	}
}

// warnOfDenials says where new denials are not in force.
func (t *tool) warnOfDenials(ctx context.Context, u storedUser, denials []body.PolicyEntryInfo) {
	for _, p := range u.acl.Policies {
		for _, e := range p.Entries {
			overrides := func(denial body.PolicyEntryInfo) bool {
				prefix, isPattern := strings.CutSuffix(denial.Resource, "*")
				sharesAction := slices.Contains(e.Actions, denial.Actions[0]) || slices.Contains(e.Actions, "All")
				return isPattern && sharesAction &&
					e.Resource != denial.Resource && strings.HasPrefix(e.Resource, prefix)
			}
			if p.PolicyType == customPolicy && e.Decision == allowDecision && slices.ContainsFunc(denials, overrides) {
				t.Remarkf("warning: the more specific rule for %q still allows this; deny or revoke it too", e.Resource)
			}
		}
	}
	config, _ := t.client.BrokerConfig(ctx, u.Addr) // Without it there is no warning.
	isOff := config["authorizationEnabled"] == "false" && config["aclEnable"] != "true"
	if isOff || config["authLogOnly"] == "true" {
		t.Remarkf("warning: the brokers refuse nothing until authorizationEnabled is true and authLogOnly is false")
	}
}

// decision is what one broker group says of a request.
type decision struct {
	auth.Question
	auth.Explanation
	Broker string `json:"brokerGroup"`
}

func defineCheck(flags *flag.FlagSet) func(context.Context, *tool) error {
	rights := rightFlags(flags)
	source := flags.String("source", "", "the client's IP `address`")
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		asked, err := rights()
		if err != nil {
			return err
		}
		r, err := t.roster(ctx)
		if err != nil {
			return err
		}
		t.warnOfMissing(ctx, r, resourcesOf(asked)...)
		var list []decision
		var denied error
		rows := table{{"RESOURCE", "ACTION", "BROKER GROUP", "ALLOWED", "REASON"}}
		for _, right := range asked {
			if strings.HasSuffix(right.Resource, "*") {
				return fmt.Errorf("%q is a pattern; name one topic or consumer group", right.Resource)
			}
			q := auth.Question{
				Subject: auth.SubjectPrefix + t.operand, Resource: right.Resource, Action: right.Actions[0],
				SourceIP: *source,
			}
			err := t.askMasters(r, func(b adminclient.Broker) error {
				e, err := t.client.ExplainACL(ctx, b.Addr, q)
				if err != nil {
					return err
				}
				if !e.Allowed {
					denied = &cli.Exit{Code: 1}
				}
				list = append(list, decision{q, *e, b.Name})
				rows.add(q.Resource, q.Action, b.Name, asYesOrNo(e.Allowed), e.Reason)
				return nil
			})
			if err != nil {
				return err
			}
		}
		return cmp.Or(t.printResult(*asJSON, list, rows.String), denied)
	}
}
