package clustercmd

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/remoting/body"
)

const rightsDetails = `A producer needs -produce for its topics. A consumer needs -consume for its topics, and
-group for its consumer group. These flags take lists with commas, and a name that ends in * covers
all that begin so. An application signs with the user's name as its access key, and the password as
its secret key.`

func userCommand(env cli.Env) cli.Command {
	const brief = "list, show, create, update and delete users, with their rights and denials"
	return cli.Command{Name: "user", Brief: brief, Sub: []cli.Command{
		subcommand(env, defineUserList, cli.Command{
			Name: "user list", Brief: "list the users", Example: "castor user list\ncastor user list -json",
		}),
		subcommand(env, defineUserShow, cli.Command{
			Name: "user show", Operands: "USER", Brief: "show a user's rights", Example: "castor user show shop",
		}),
		subcommand(env, defineUserCreate, cli.Command{
			Name: "user create", Operands: "NAME", Brief: "create a user with its rights",
			Details: "Without -password-file, the command makes up a password and prints it.\n\n" + rightsDetails,
			Example: "castor user create shop -produce Orders -consume 'Orders,Stock*' -group shop\n" +
				"castor user create monitor -password-file monitor.secret -allow Cluster:DefaultCluster=Get",
		}),
		subcommand(env, defineUserUpdate, cli.Command{
			Name: "user update", Operands: "USER", Brief: "add or revoke rights, or change a password",
			Details: "The user keeps the rights that -revoke does not name.\n\n" + rightsDetails,
			Example: "castor user update shop -produce Refunds -revoke Topic:Orders\n" +
				"castor user update shop -password-file new.secret -keep-old\n" +
				"castor user update shop -end-old\n" +
				"castor user update shop -enabled=false",
		}),
		subcommand(env, defineUserDelete, cli.Command{
			Name: "user delete", Operands: "USER", Brief: "delete a user with its rights",
			Example: "castor user delete shop",
		}),
		denyCommand(env), checkCommand(env),
	}}
}

// userInfo describes a user. It never has the password.
type userInfo struct {
	Name    string     `json:"name"`
	Super   bool       `json:"super"`
	Enabled bool       `json:"enabled"`
	Rules   []userRule `json:"rules"`
	Notes   notes      `json:"notes,omitempty"` // Only for show.
	// OldPassword is set only for show, and only if the user has two passwords.
	OldPassword *oldPassword `json:"oldPassword,omitempty"`
}

type userRule struct {
	Resource   string   `json:"resource"`
	Actions    []string `json:"actions"`
	Decision   string   `json:"decision"`
	Sources    []string `json:"sourceIps,omitempty"`
	PolicyType string   `json:"policyType"`
}

func isSuper(u body.UserInfo) bool   { return strings.EqualFold(u.UserType, "Super") }
func isEnabled(u body.UserInfo) bool { return !strings.EqualFold(u.UserStatus, "disable") }

// readUsers returns the users whose names contain a filter. Of a user that several broker groups
// have, the first counts.
func (t *tool) readUsers(ctx context.Context, filter string) (map[string]userInfo, error) {
	r, err := t.roster(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string]userInfo{}
	err = t.askMasters(r, func(b adminclient.Broker) error {
		users, err := t.client.Users(ctx, b.Addr, filter)
		if err != nil {
			return err
		}
		acls, err := t.client.ACLs(ctx, b.Addr, filter, "")
		if err != nil {
			return err
		}
		rules := map[string][]userRule{}
		for _, acl := range acls {
			rules[acl.Subject] = rulesOf(acl)
		}
		for _, u := range users {
			if _, seen := all[u.Username]; !seen {
				own := append([]userRule{}, rules[auth.SubjectPrefix+u.Username]...)
				all[u.Username] = userInfo{Name: u.Username, Super: isSuper(u), Enabled: isEnabled(u), Rules: own}
			}
		}
		return nil
	})
	return all, err
}

func defineUserList(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		users, err := t.readUsers(ctx, "")
		if err != nil {
			return err
		}
		list := []userInfo{}
		rows := table{{"NAME", "SUPER", "ENABLED", "RULES"}}
		for _, name := range sortedKeys(users) {
			u := users[name]
			list = append(list, u)
			rows.add(name, asYesOrNo(u.Super), asYesOrNo(u.Enabled), asText(len(u.Rules)))
		}
		return t.printResult(*asJSON, list, rows.String)
	}
}

func defineUserShow(flags *flag.FlagSet) func(context.Context, *tool) error {
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		users, err := t.readUsers(ctx, t.operand)
		if err != nil {
			return err
		}
		u, found := users[t.operand]
		if !found {
			return t.userNotFound(ctx)
		}
		u.Notes = ruleNotes(u.Super, u.Rules)
		if r, err := t.roster(ctx); err == nil {
			u.Notes = append(u.Notes, t.accessNotes(ctx, r)...)
			u.OldPassword = t.readOldPassword(ctx, r)
		}
		return t.printResult(*asJSON, u, u.text)
	}
}

func (t *tool) userNotFound(ctx context.Context) error {
	other := *t                          // Its gaps are not those of the command.
	users, _ := other.readUsers(ctx, "") // Without them there is no suggestion.
	return t.notFound(ctx, adminclient.KindUser, nearest.Hint(t.operand, sortedKeys(users)))
}

func (u *userInfo) text() string {
	head := table{{"User:", u.Name}, {"Super:", asYesOrNo(u.Super)}, {"Enabled:", asYesOrNo(u.Enabled)}}
	if u.OldPassword != nil {
		head.add("Old password:", u.OldPassword.text)
	}
	text := head.String() + u.Notes.text()
	switch {
	case u.Super && len(u.Rules) == 0:
		return text + "\nA super user may do everything.\n"
	case len(u.Rules) == 0:
		return text + "\nIt has no rights.\n"
	}
	rows := table{{"RESOURCE", "ACTIONS", "DECISION", "FROM"}}
	for _, rule := range u.Rules {
		decision := rule.Decision
		from := slices.Clone(rule.Sources)
		if rule.PolicyType != customPolicy {
			decision = fmt.Sprintf("%s (%s)", decision, rule.PolicyType)
		}
		if len(from) == 0 {
			from = []string{"anywhere"}
		}
		rows.add(rule.Resource, strings.Join(rule.Actions, ","), decision, strings.Join(from, ","))
	}
	return text + "\n" + rows.String()
}
