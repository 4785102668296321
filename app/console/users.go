package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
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
	r.add(block{Heading: r.T("New user"), Form: postForm("/users", "Save", r.textField("Name", "user").required(),
		input("password", "Password", "password", "").required(), userTypeChoice(""), brokerChoice(brokers))})
	return err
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
	r.Actions = []cell{button("Delete", href("/user/delete", "user", name))}
	brokers, err := r.masters()
	for _, u := range askEachAbout(r, brokers, r.admin.User, name) {
		if u != nil {
			r.add(block{Form: postForm(href("/user", "user", name), "Save",
				input("password", "New password (optional)", "password", ""), userTypeChoice(u.UserType),
				choice("State", "status", u.UserStatus, option{"enable", "Enabled"}, option{"disable", "Disabled"}),
				brokerChoice(brokers))})
			break
		}
	}
	t := newTable("Resource", "Actions", "Source addresses", "Decision", "Broker", "")
	for b, acl := range askEachAbout(r, brokers, r.admin.ACL, auth.SubjectPrefix+name) {
		for _, policy := range cmp.Or(acl, &body.AclInfo{}).Policies {
			for _, e := range policy.Entries {
				remove := href("/rule/delete", "user", name, "broker", b.Name, "resource", e.Resource,
					"policy", policy.PolicyType)
				t.add(e.Resource, strings.Join(e.Actions, ", "), strings.Join(e.SourceIps, ", "),
					r.sentence(e.Decision), b.Name, button("Delete", remove))
			}
		}
	}
	r.addTable("ACLs", "page", t)
	r.add(block{
		Heading: r.T("Set an ACL"),
		Note:    "Resources: Topic:orders, Group:shop*, *. Actions: Pub, Sub, Get, List, Create, Update, Delete, All.",
		Form: postForm(href("/rule", "user", name), "Set an ACL", r.textField("Resource", "resource").required(),
			r.textField("Actions", "actions").required(), r.textField("Source addresses", "sources"),
			choice("Decision", "decision", "", option{"Allow", "Allow"}, option{"Deny", "Deny"}),
			brokerChoice(brokers)),
	})
	return err
}

// changeUser makes a change and returns to the user's page.
func (r *request) changeUser(apply func(*change.Editor) error) error {
	return r.redirect(r.edit(apply), href("/user", "user", r.text("user"), "done", 1))
}

func (r *request) userInfo() body.UserInfo {
	return body.UserInfo{
		Username: r.text("user"), Password: r.raw("password"), UserType: r.text("type"), UserStatus: r.text("status"),
	}
}

func createUser(r *request) error {
	return r.changeUser(func(e *change.Editor) error { return e.CreateUser(r.ctx, r.userInfo()) })
}

func updateUser(r *request) error {
	return r.changeUser(func(e *change.Editor) error { return e.UpdateUser(r.ctx, r.userInfo()) })
}

func deleteUser(r *request) error {
	if !r.confirmed("Delete", "Delete the user %s and its ACLs?", r.text("user")) {
		return nil
	}
	err := r.edit(func(e *change.Editor) error { return e.DeleteUser(r.ctx, r.text("user")) })
	return r.redirect(err, "/users?done=1")
}

func saveRule(r *request) error {
	const question = "Set the ACL of %s for %s? It replaces any ACL for the same resource."
	if err := cli.CheckResource(r.text("resource")); err != nil {
		return err
	}
	if !r.confirmed("Set an ACL", question, r.text("user"), r.text("resource")) {
		return nil
	}
	list := func(name string) []string { return cli.SplitList(r.text(name), ", \t") }
	entries := []body.PolicyEntryInfo{{
		Resource: r.text("resource"), Actions: list("actions"), SourceIps: list("sources"),
		Decision: r.text("decision"),
	}}
	acl := body.AclInfo{Subject: auth.SubjectPrefix + r.text("user"), Policies: []body.PolicyInfo{{Entries: entries}}}
	return r.changeUser(func(e *change.Editor) error { return e.AddRules(r.ctx, acl) })
}

func deleteRule(r *request) error {
	h := header.DeleteAclRequest{
		Subject: auth.SubjectPrefix + r.text("user"), Resource: r.text("resource"), PolicyType: r.text("policy"),
	}
	if h.Resource == "" { // The broker would delete all rules.
		return r.errorf("The resource is missing.")
	}
	if !r.confirmed("Delete", "Delete the ACL of %s for %s?", r.text("user"), h.Resource) {
		return nil
	}
	return r.changeUser(func(e *change.Editor) error { return e.DeleteRules(r.ctx, h) })
}
