package console

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
)

func userTypeChoice(value string) field {
	return choice("Type", "type", value, option{"Normal", "Normal"}, option{"Super", "Super"})
}

func showUsers(r *request) error {
	r.Title = r.T("Users and ACLs")
	brokers, err := r.masters()
	r.noteOpenBrokers(brokers)
	t := newTable("User", "Broker", "Type", "State")
	for b, users := range askEachAbout(r, brokers, r.admin.Users, r.text("q")) {
		for _, u := range users {
			state := badge(good, "Enabled")
			if u.UserStatus == "disable" {
				state = badge(caution, "Disabled")
			}
			t.add(link(u.Username, href("/user", "user", u.Username)), b.Name, r.sentence(u.UserType), state)
		}
	}
	slices.SortStableFunc(t.Rows, func(a, b []cell) int { return cmp.Compare(a[0].Text, b[0].Text) })
	t.Rows = paged(r, t, "page", t.Rows)
	r.add(block{Form: getForm("Filter", r.textField("Name contains", "q")), Table: t})
	r.add(block{Heading: r.T("New user"), Form: r.newUserForm()})
	return err
}

func (r *request) newUserForm() *form {
	return postForm("/users", "Save", r.textField("Name", "user").required(),
		input("password", "Password", "password", "").required(), userTypeChoice(""), r.sentBrokerChoice())
}

func (r *request) userForm(u *body.UserInfo) *form {
	return postForm(href("/user", "user", r.text("user")), "Save",
		input("password", "New password (optional)", "password", ""), userTypeChoice(u.UserType),
		choice("State", "status", u.UserStatus, option{"enable", "Enabled"}, option{"disable", "Disabled"}),
		r.sentBrokerChoice())
}

func (r *request) sentUserForm() *form { return r.userForm(&body.UserInfo{}) }

func (r *request) ruleForm() *form {
	return postForm(href("/rule", "user", r.text("user")), "Set an ACL", r.textField("Resource", "resource").required(),
		r.textField("Actions", "actions").required(), r.textField("Source addresses", "sources"),
		choice("Decision", "decision", "", option{"Allow", "Allow"}, option{"Deny", "Deny"}), r.sentBrokerChoice())
}

// noteOpenBrokers names the broker groups on which users or rules have no effect.
func (r *request) noteOpenBrokers(brokers []adminclient.Broker) {
	names := map[label][]string{}
	configs := make([]map[string]string, len(brokers))
	// A user may be allowed to list users but not to read the configuration, which shows that rules apply.
	cluster.Parallel(brokers, func(i int, b adminclient.Broker) { configs[i], _ = r.admin.BrokerConfig(r.ctx, b.Addr) })
	for i, config := range configs {
		var text label
		switch on := func(key string) bool { return config[key] == "true" }; {
		case config == nil:
			continue
		case !on("authenticationEnabled") && !on("aclEnable"):
			text = "Access control is off, so users and ACLs have no effect. Set authenticationEnabled."
		case on("authLogOnly"):
			text = "Requests that fail access control are served. Remove authLogOnly."
		case !on("authorizationEnabled") && !on("aclEnable"):
			text = "ACLs have no effect, so every user may do everything. Set authorizationEnabled."
		default:
			continue
		}
		names[text] = append(names[text], brokers[i].Name)
	}
	for _, text := range slices.Sorted(maps.Keys(names)) {
		r.notify(caution, text, strings.Join(names[text], ", "))
	}
}

func showUser(r *request) error {
	name := r.text("user")
	r.Title = name
	brokers, err := r.masters()
	for _, u := range askEachAbout(r, brokers, r.admin.User, name) {
		if u != nil {
			r.add(block{Form: r.userForm(u)})
			break
		}
	}
	if err == nil && len(r.Blocks) == 0 && !r.incomplete {
		return r.missingUser()
	}
	r.Actions = []cell{button("Delete", href("/user/delete", "user", name))}
	t := newTable("Resource", "Actions", "Source addresses", "Decision", "Broker", "")
	for b, acl := range askEachAbout(r, brokers, r.admin.ACL, auth.SubjectPrefix+name) {
		for _, policy := range cmp.Or(acl, &body.AclInfo{}).Policies {
			for _, e := range policy.Entries {
				remove := href("/rule/delete", "user", name, "broker", b.Name, "resource", e.Resource,
					"policy", policy.PolicyType)
				t.add(append(r.ruleCells(e), b.Name, button("Delete", remove))...)
			}
		}
	}
	r.addTable("ACLs", "page", t)
	r.add(block{
		Heading: r.T("Set an ACL"),
		Note:    "Resources: Topic:orders, Group:shop*, *. Actions: Pub, Sub, Get, List, Create, Update, Delete, All.",
		Form:    r.ruleForm(),
	})
	return err
}

func (r *request) missingUser() error {
	r.Actions = []cell{action("Users and ACLs", "/users")}
	return r.errorf("There is no user %s.", abbreviate(r.text("user")))
}

// existingUser returns the editor of a change, and the user as the first of its masters has it.
func (r *request) existingUser() (*change.Editor, *body.UserInfo, error) {
	r.Title = r.text("user")
	e, err := r.editor()
	if err != nil {
		return nil, nil, err
	}
	e.Warn = func(adminclient.Broker, adminclient.Key, string) { r.done = doneServers }
	for _, b := range e.Masters() {
		if u, err := r.admin.User(r.ctx, b.Addr, r.text("user")); u != nil || err != nil {
			return e, u, err
		}
	}
	return nil, nil, cmp.Or(e.Roster.RequireAll(adminclient.PerGroup), r.missingUser())
}

// checkDispensable refuses a change that would lock out the session's own user, or stop the
// servers.
func (r *request) checkDispensable(e *change.Editor, field string, locksOut bool) error {
	err := e.CheckDispensable(r.ctx, r.text("user"), locksOut)
	switch {
	case errors.Is(err, change.ErrOwnUser):
		return r.refuse(field, "You are logged in as this user, and would lock yourself out. Ask another super user.")
	case errors.Is(err, change.ErrServersUser):
		return r.refuse(field,
			"The servers sign as this user. First give them another one in innerClientAuthenticationCredentials.")
	}
	return err
}

// userChanged takes the outcome of a change, and returns to the user's page.
func (r *request) userChanged(err error) error {
	return r.redirect(err, href("/user", "user", r.text("user"), "done", 1))
}

// userInfo returns the fields of a user's form, or the refusal of one.
func (r *request) userInfo() (body.UserInfo, error) {
	u := body.UserInfo{
		Username: r.text("user"), Password: r.raw("password"), UserType: r.text("type"), UserStatus: r.text("status"),
	}
	check := func(field string, part body.UserInfo) error {
		_, err := auth.User{Name: u.Username}.Updated(part)
		return r.blame(field, err)
	}
	return u, cmp.Or(check("user", body.UserInfo{}), check("password", body.UserInfo{Password: u.Password}),
		check("type", body.UserInfo{UserType: u.UserType}), check("status", body.UserInfo{UserStatus: u.UserStatus}))
}

func createUser(r *request) error {
	r.Title = r.T("New user")
	u, err := r.userInfo()
	if err != nil {
		return err
	}
	if strings.TrimSpace(u.Password) == "" {
		return r.refuse("password", "A user needs a password.")
	}
	e, err := r.editor()
	if err != nil {
		return err
	}
	lacksUser := func(b adminclient.Broker) bool {
		old, _ := r.admin.User(r.ctx, b.Addr, u.Username) // The creation meets any error again.
		return old == nil
	}
	// While a broker group lacks the user, the form can finish an interrupted creation.
	if masters := e.Masters(); len(masters) > 0 && !slices.ContainsFunc(masters, lacksUser) {
		return r.refuse("user", "This name is taken. Choose another, or edit %s on its own page.", u.Username)
	}
	return r.userChanged(e.CreateUser(r.ctx, u))
}

func updateUser(r *request) error {
	e, old, err := r.existingUser()
	if err != nil {
		return err
	}
	u, err := r.userInfo()
	switch {
	case err != nil:
	case strings.EqualFold(old.UserType, "Super") && strings.EqualFold(u.UserType, "Normal"):
		err = r.checkDispensable(e, "type", true)
	case strings.EqualFold(u.UserStatus, "disable"):
		err = r.checkDispensable(e, "status", true)
	case u.Password != "" && u.Password != old.Password:
		err = r.checkDispensable(e, "password", false)
	}
	if err != nil {
		return err
	}
	return r.userChanged(e.UpdateUser(r.ctx, u))
}

func deleteUser(r *request) error {
	e, u, err := r.existingUser()
	if err == nil {
		err = r.checkDispensable(e, "", true)
	}
	if err != nil {
		return err
	}
	r.terms.State(u.UserType)
	if !r.confirmed("Delete", "Delete the user %s and its ACLs? Its clients are refused.", r.text("user")) {
		return nil
	}
	return r.redirect(e.DeleteUser(r.ctx, r.text("user")), "/users?done=1")
}
