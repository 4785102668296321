package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting/body"
)

var (
	usernameOption     = required("u", "username", kindName, "user, which is also the access key")
	passwordOption     = opt("p", "password", kindName, "secret key, which other users of the host can see")
	passwordFileOption = opt("", "passwordFile", kindName,
		"file whose first line is the secret key, or - for standard input")
	userTypeOption = opt("t", "userType", kindName, "Super or Normal")
	secretsOption  = opt("", "showSecrets", kindFlag, "print passwords; only a super user receives them")
	copyFromOption = required("f", "fromBroker", kindName, "source broker, Apache RocketMQ's or Castor's")
	copyToOption   = required("t", "toBroker", kindName, "target broker")
)

func userCommands() []command {
	return []command{{
		name: "createUser", brief: "Creates a user.", run: createUser, oneOf: brokerOrCluster,
		example: "-c DefaultCluster -u alice --passwordFile alice.secret",
		options: []option{
			brokerOption, mastersOption, usernameOption, passwordOption, passwordFileOption, userTypeOption,
		},
	}, {
		name: "updateUser", brief: "Changes a user's password, type or status.",
		example: "-c DefaultCluster -u alice -s disable",
		run:     updateUser, oneOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, usernameOption, passwordOption, passwordFileOption,
			userTypeOption, opt("s", "userStatus", kindName, "enable or disable"),
		},
	}, {
		name: "deleteUser", brief: "Deletes a user and its ACLs.", run: deleteUser, oneOf: brokerOrCluster,
		example: "-c DefaultCluster -u alice",
		loss:    loses("The user %s and its ACLs are deleted, and its clients are refused.", "u"),
		options: []option{brokerOption, mastersOption, usernameOption},
	}, {
		name: "getUser", brief: "Shows a user.", run: getUser, oneOf: brokerOrCluster, json: true,
		example: "-c DefaultCluster -u alice",
		options: []option{brokerOption, mastersOption, opt("u", "username", kindName, "user"), secretsOption},
	}, {
		name: "listUser", brief: "Lists users.", run: listUser, oneOf: brokerOrCluster, json: true,
		example: "-c DefaultCluster",
		options: []option{brokerOption, mastersOption, opt("f", "filter", kindText, "part of a name"), secretsOption},
	}, {
		name: "copyUser", brief: "Copies users with their passwords to another broker.", run: copyUser,
		example: "-f 10.0.0.1:10911 -t 10.0.0.2:10911",
		options: []option{
			copyFromOption, copyToOption, opt("u", "usernames", kindName, "users, with commas (default all)"),
		},
	}}
}

func (t *tool) givenUser() (u body.UserInfo, err error) {
	u = body.UserInfo{
		Username: t.opts.text("u"), Password: t.opts.text("p"),
		UserType: t.opts.text("t"), UserStatus: t.opts.text("s"),
	}
	switch path := t.opts.text(passwordFileOption.key()); {
	case path != "" && u.Password != "":
		err = errors.New("give -p or --passwordFile, not both")
	case path != "":
		u.Password, err = t.readPassword(path)
	}
	return u, err
}

// readPassword returns the first line of a file, or for "-" of standard input, without the blanks
// around it, which -p loses too.
func (t *tool) readPassword(path string) (string, error) {
	source := t.stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
		source = f
	}
	return cli.ReadPassword(source, path, t.warnf)
}

func createUser(t *tool) error {
	u, err := t.givenUser()
	if err != nil || u.Password == "" {
		return cmp.Or(err, errors.New("one of -p and --passwordFile must be given"))
	}
	return t.confirmingEditor("create user").CreateUser(t.ctx, u)
}

func updateUser(t *tool) error {
	u, err := t.givenUser()
	if err != nil || u == (body.UserInfo{Username: u.Username}) {
		return cmp.Or(err, errors.New("one of -p, -t and -s must be given"))
	}
	return t.confirmingEditor("update user").UpdateUser(t.ctx, u)
}

func deleteUser(t *tool) error {
	return t.confirmingEditor("delete user").DeleteUser(t.ctx, t.opts.text("u"))
}

func getUser(t *tool) error {
	return t.printUsers(func(addr string) ([]body.UserInfo, error) {
		u, err := t.client.User(t.ctx, addr, t.opts.text("u"))
		if u != nil {
			return []body.UserInfo{*u}, nil
		}
		if err == nil {
			t.warnf("%s has no user %q", addr, t.opts.text("u"))
		}
		return nil, err
	})
}

func listUser(t *tool) error {
	return t.printUsers(func(addr string) ([]body.UserInfo, error) {
		return t.client.Users(t.ctx, addr, t.opts.text("f"))
	})
}

// printUsers prints a user once for each version of it that the selected brokers hold.
func (t *tool) printUsers(fetch func(addr string) ([]body.UserInfo, error)) error {
	var users []body.UserInfo
	err := t.forEachMaster(func(b adminclient.Broker) error {
		list, err := fetch(b.Addr)
		users = append(users, list...)
		return err
	})
	reveal := t.opts.has(secretsOption.key())
	if len(users) == 0 && !t.wantsJSON() {
		return err
	}
	rows := t.table("%-16s  %-22s  %-22s  %-22s",
		"#UserName", "#Password", "#UserType", "#UserStatus")
	seen := map[body.UserInfo]bool{}
	for _, u := range users {
		if seen[u] {
			continue
		}
		seen[u] = true
		if !reveal || u.Password == "" {
			u.Password = conf.Mask
		}
		rows.add(u.Username, u.Password, u.UserType, u.UserStatus)
	}
	rows.end(nil)
	return err
}

func copyUser(t *tool) error {
	from := t.opts.text("f")
	to := t.opts.text("t")
	users, err := t.client.Users(t.ctx, from, "")
	if err == nil {
		users, err = selectNamed(users, t.opts.text("u"), func(u body.UserInfo) string { return u.Username })
	}
	if err != nil {
		return err
	}
	for _, u := range users {
		if err := t.putUser(to, u); err != nil {
			return fmt.Errorf("copy the user %q: %w", u.Username, err)
		}
		t.printf("copy user of %s from %s to %s success.\n", u.Username, from, to)
	}
	return nil
}

func (t *tool) putUser(addr string, u body.UserInfo) error {
	if u.Password == "" || u.Password == conf.Mask {
		return errors.New("the source withholds the password; run the command as a super user")
	}
	existing, err := t.client.User(t.ctx, addr, u.Username)
	switch {
	case err != nil:
		return err
	case existing == nil:
		return t.client.CreateUser(t.ctx, addr, u)
	}
	_, err = t.client.UpdateUser(t.ctx, addr, u)
	return err
}

// selectNamed returns the items with the comma-separated names, or all items if there are no names.
func selectNamed[T any](items []T, names string, nameOf func(T) string) (selected []T, _ error) {
	if names == "" {
		return items, nil
	}
	for _, name := range cli.SplitList(names, ",") {
		i := slices.IndexFunc(items, func(item T) bool { return nameOf(item) == name })
		if i < 0 {
			return nil, fmt.Errorf("the source broker has no user or ACL for %q", name)
		}
		selected = append(selected, items[i])
	}
	return selected, nil
}
