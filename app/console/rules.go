package console

import (
	"cmp"
	"strings"

	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// sentRule returns the rule of the form, or the refusal of one of its fields.
func (r *request) sentRule() (body.PolicyEntryInfo, error) {
	list := func(name string) []string { return cli.SplitList(r.text(name), ", \t") }
	rule := body.PolicyEntryInfo{
		Resource: r.text("resource"), Actions: list("actions"), SourceIps: list("sources"),
		Decision: r.text("decision"),
	}
	_, scopeErr := auth.ParseScope("", rule.Resource)
	_, actionsErr := auth.ParseActions(rule.Actions)
	check := func(field string, sources []string, decision string) error {
		part := body.PolicyEntryInfo{Resource: "*", Actions: []string{"All"}, SourceIps: sources, Decision: decision}
		_, err := auth.ParseRules([]body.PolicyInfo{{Entries: []body.PolicyEntryInfo{part}}})
		return r.blame(field, err)
	}
	return rule, cmp.Or(r.blame("resource", cmp.Or(cli.CheckResource(rule.Resource), scopeErr)),
		r.blame("actions", actionsErr), check("sources", rule.SourceIps, "Allow"),
		check("decision", nil, rule.Decision))
}

// presentRules returns the user's rules for the resource of the request. They become terms of its
// question.
func (r *request) presentRules(e *change.Editor) (*table, error) {
	scope, _ := auth.ParseScope(r.text("policy"), r.text("resource")) // A malformed one matches no rule.
	t := newTable("Resource", "Actions", "Source addresses", "Decision", "Broker")
	for _, b := range e.Masters() {
		acl, err := r.admin.ACL(r.ctx, b.Addr, auth.SubjectPrefix+r.text("user"))
		if err != nil && e.Only != nil {
			return nil, err
		}
		r.warn(err)
		for _, policy := range cmp.Or(acl, &body.AclInfo{}).Policies {
			for _, rule := range policy.Entries {
				if its, _ := auth.ParseScope(policy.PolicyType, rule.Resource); its == scope {
					r.terms.State(b.Name, rule)
					t.add(append(r.ruleCells(rule), b.Name)...)
				}
			}
		}
	}
	return t, nil
}

func (r *request) ruleCells(rule body.PolicyEntryInfo) []any {
	return []any{
		rule.Resource, strings.Join(rule.Actions, ", "), strings.Join(rule.SourceIps, ", "), r.sentence(rule.Decision),
	}
}

func saveRule(r *request) error {
	r.Title = r.T("Set an ACL")
	rule, err := r.sentRule()
	if err != nil {
		return err
	}
	e, _, err := r.existingUser()
	if err != nil {
		return err
	}
	replaced, err := r.presentRules(e)
	if err != nil {
		return err
	}
	r.warnOfMissing(e, rule.Resource)
	question := label("Allow %s the actions %s on %s? Source addresses: %s.")
	if strings.EqualFold(rule.Decision, "Deny") {
		question = "Deny %s the actions %s on %s? Source addresses: %s."
	}
	sources := cmp.Or(strings.Join(rule.SourceIps, ", "), r.T("All"))
	if !r.confirmed("Set an ACL", question, r.text("user"), strings.Join(rule.Actions, ", "), rule.Resource, sources) {
		if len(replaced.Rows) > 0 {
			r.add(block{Heading: r.T("The ACL that it replaces"), Table: replaced})
		}
		return nil
	}
	policies := []body.PolicyInfo{{Entries: []body.PolicyEntryInfo{rule}}}
	acl := body.AclInfo{Subject: auth.SubjectPrefix + r.text("user"), Policies: policies}
	return r.userChanged(e.AddRules(r.ctx, acl))
}

func deleteRule(r *request) error {
	h := header.DeleteAclRequest{
		Subject: auth.SubjectPrefix + r.text("user"), Resource: r.text("resource"), PolicyType: r.text("policy"),
	}
	if h.Resource == "" { // The broker would delete all rules.
		return r.errorf("The resource is missing.")
	}
	e, _, err := r.existingUser()
	if err != nil {
		return err
	}
	deleted, err := r.presentRules(e)
	if err != nil {
		return err
	}
	if len(deleted.Rows) == 0 && !r.incomplete {
		return r.errorf("%s has no ACL for %s.", r.text("user"), abbreviate(h.Resource))
	}
	if !r.confirmed("Delete", "Delete the ACL of %s for %s?", r.text("user"), h.Resource) {
		r.add(block{Table: deleted})
		return nil
	}
	return r.userChanged(e.DeleteRules(r.ctx, h))
}

// warnOfMissing adds to a question that its subject, such as Topic:orders, is known not to exist.
func (r *request) warnOfMissing(e *change.Editor, subject string) {
	if len(r.admin.FindMissing(r.ctx, e.Masters(), []string{subject})) > 0 {
		r.warnOf("%s does not exist, so this has no effect until it is created.", subject)
	}
}
