package mqadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

var policyTypeOption = opt("", "policyType", kindName, "Custom (default) or Default")

func aclCommands() []command {
	subject := required("s", "subject", kindName, "User:name")
	rule := []option{
		brokerOption, mastersOption, subject,
		required("r", "resources", kindName, "Topic:name, Group:prefix*, Cluster:* or *, with commas"),
		required("a", "actions", kindName, "Pub, Sub, Create, Update, Delete, Get, List or All, with commas"),
		required("d", "decision", kindName, "Allow or Deny"),
		opt("i", "sourceIp", kindText, "addresses or CIDR networks, with commas (default any)"),
	}
	return []command{{
		name: "createAcl", brief: "Sets a user's ACLs for some resources.", oneOf: brokerOrCluster, options: rule,
		example: "-c DefaultCluster -s User:alice -r Topic:Orders -a Pub,Sub -d Allow",
		run:     func(t *tool) error { return t.putRules("create", (*change.Editor).AddRules) },
	}, {
		name: "updateAcl", brief: "Does the same as createAcl.", oneOf: brokerOrCluster, options: rule,
		example: "-c DefaultCluster -s User:alice -r Topic:Orders -a Sub -d Allow",
		run:     func(t *tool) error { return t.putRules("update", (*change.Editor).UpdateRules) },
	}, {
		name: "deleteAcl", brief: "Deletes a user's ACLs.", run: deleteACL, oneOf: brokerOrCluster,
		example: "-c DefaultCluster -s User:alice -r Topic:Orders",
		loss:    deleteACLLoss,
		options: []option{
			brokerOption, mastersOption, subject, opt("r", "resources", kindName, "with commas (default all)"),
			policyTypeOption,
		},
	}, {
		name: "getAcl", brief: "Shows a user's ACLs.", run: getACL, oneOf: brokerOrCluster, json: true,
		example: "-c DefaultCluster -s User:alice",
		options: []option{brokerOption, mastersOption, opt("s", "subject", kindName, "User:name")},
	}, {
		name: "listAcl", brief: "Lists ACLs.", run: listACL, oneOf: brokerOrCluster, json: true,
		example: "-c DefaultCluster",
		options: []option{
			brokerOption, mastersOption, opt("s", "subject", kindText, "part of a subject"),
			opt("r", "resource", kindText, "part of a resource"),
		},
	}, {
		name: "copyAcl", brief: "Copies ACLs to another broker.", run: copyACL,
		example: "-f 10.0.0.1:10911 -t 10.0.0.2:10911",
		options: []option{
			copyFromOption, copyToOption, opt("s", "subjects", kindName, "subjects, with commas (default all)"),
		},
	}, {
		name: "explainAcl", brief: "Shows which ACL allows or denies a request.",
		example: "-c DefaultCluster -s User:alice -r Topic:Orders -a Pub",
		run:     explainACL, oneOf: brokerOrCluster, json: true,
		options: []option{
			brokerOption, clusterOption, subject,
			required("r", "resource", kindName, "Topic:name, Group:name or Cluster:name"),
			required("a", "action", kindName, "Pub, Sub, Create, Update, Delete, Get or List"),
			opt("i", "sourceIp", kindName, "the client's address"),
		},
	}}
}

// resourcesOption returns the items of an option that lists resources or subjects.
func (t *tool) resourcesOption(key, noun string) ([]string, error) {
	items := cli.SplitList(t.opts.text(key), ",")
	for _, item := range items {
		if err := cli.CheckResource(item); err != nil {
			return nil, fmt.Errorf("%w; separate several with commas", err)
		}
	}
	if len(items) == 0 {
		return nil, fmt.Errorf("option -%s names no %s", key, noun)
	}
	return items, nil
}

func (t *tool) putRules(verb string, put func(*change.Editor, context.Context, body.AclInfo) error) error {
	resources, err := t.resourcesOption("r", "resource")
	if err != nil {
		return err
	}
	var policy body.PolicyInfo
	for _, resource := range resources {
		_, name, _ := strings.Cut(resource, ":")
		if asked, err := auth.ParseResource(resource); err == nil && asked.Name != name &&
			!strings.HasSuffix(name, "*") {
			t.warnf("no request is checked against the ACLs of %s; those of %s apply", resource, asked)
		}
		policy.Entries = append(policy.Entries, body.PolicyEntryInfo{
			Resource: resource, Actions: cli.SplitList(t.opts.text("a"), ","), Decision: t.opts.text("d"),
			SourceIps: cli.SplitList(t.opts.text("i"), ","),
		})
	}
	acl := body.AclInfo{Subject: t.opts.text("s"), Policies: []body.PolicyInfo{policy}}
	err = put(t.confirmingEditor(verb+" acl"), t.ctx, acl)
	// A mistyped denial has no other symptom. Scripts allow names before they exist, and those for Apache's tool
	// take any text on standard error for a failure.
	if err == nil && strings.EqualFold(t.opts.text("d"), "Deny") {
		t.warnOfMissingSubjects(resources)
	}
	return err
}

func deleteACL(t *tool) error {
	if err := t.opts.requires("policyType", "r"); err != nil {
		return err
	}
	resources := []string{""}
	if t.opts.has("r") {
		if resources = cli.SplitList(t.opts.text("r"), ","); len(resources) == 0 {
			return errors.New("option -r names no resource")
		}
	}
	h := header.DeleteAclRequest{Subject: t.opts.text("s"), PolicyType: t.opts.text("policyType")}
	var requests []header.DeleteAclRequest
	for _, h.Resource = range resources {
		requests = append(requests, h)
	}
	return t.confirmingEditor("delete acl").DeleteRules(t.ctx, requests...)
}

func getACL(t *tool) error {
	return t.printRules(func(addr string) ([]body.AclInfo, error) {
		acl, err := t.client.ACL(t.ctx, addr, t.opts.text("s"))
		if acl == nil {
			return nil, err
		}
		return []body.AclInfo{*acl}, nil
	})
}

func listACL(t *tool) error {
	return t.printRules(func(addr string) ([]body.AclInfo, error) {
		return t.client.ACLs(t.ctx, addr, t.opts.text("s"), t.opts.text("r"))
	})
}

// wordList prints as a Java list, and is an array in JSON.
type wordList []string

func (l wordList) String() string {
	if l == nil {
		return "null"
	}
	return javaList(l)
}

// printRules prints the distinct rules of the selected brokers.
func (t *tool) printRules(fetch func(addr string) ([]body.AclInfo, error)) error {
	var acls []body.AclInfo
	err := t.forEachMaster(func(b adminclient.Broker) error {
		list, err := fetch(b.Addr)
		acls = append(acls, list...)
		return err
	})
	if len(acls) == 0 && !t.wantsJSON() {
		return err
	}
	rows := t.table("%-16s  %-10s  %-22s  %-20s  %-24s  %-10s",
		"#Subject", "#PolicyType", "#Resource", "#Actions", "#SourceIp", "#Decision")
	seen := map[string]bool{}
	for _, acl := range acls {
		for _, p := range acl.Policies {
			for _, e := range p.Entries {
				actions := wordList(e.Actions)
				sources := wordList(e.SourceIps)
				cells := []any{acl.Subject, p.PolicyType, e.Resource, actions, sources, e.Decision}
				if key := fmt.Sprintf("%q", cells); !seen[key] {
					seen[key] = true
					rows.add(cells...)
				}
			}
		}
	}
	rows.end(nil)
	return err
}

func copyACL(t *tool) error {
	from := t.opts.text("f")
	to := t.opts.text("t")
	acls, err := t.client.ACLs(t.ctx, from, "", "")
	if err == nil {
		acls, err = selectNamed(acls, t.opts.text("s"), func(acl body.AclInfo) string { return acl.Subject })
	}
	if err != nil {
		return err
	}
	failed := 0
	for _, acl := range acls {
		if err := t.copyRules(to, acl); adminclient.Code(err) == code.NoPermission || errors.Is(err, errRulesLeftOut) {
			t.warnf("subject %q: %v", acl.Subject, err)
			failed++
		} else if err != nil {
			return fmt.Errorf("copy the ACL of the subject %q: %w", acl.Subject, err)
		} else {
			t.printf("copy acl of %s from %s to %s success.\n", acl.Subject, from, to)
		}
	}
	if failed > 0 {
		return fmt.Errorf("the ACLs of %d of %d subjects were not copied completely", failed, len(acls))
	}
	return nil
}

var errRulesLeftOut = errors.New("rules are left out of the ACL's copy, because of invalid entries")

// copyRules copies the rules of a subject that are valid here. If a denial is not, it copies none,
// because the others would then allow more than they did.
func (t *tool) copyRules(addr string, acl body.AclInfo) error {
	var invalid []string
	valid := body.AclInfo{Subject: acl.Subject}
	lostDenial := false
	for _, p := range acl.Policies {
		for _, e := range p.Entries {
			one := []body.PolicyInfo{{PolicyType: p.PolicyType, Entries: []body.PolicyEntryInfo{e}}}
			if _, err := auth.ParseRules(one); err != nil {
				invalid = append(invalid, err.Error())
				lostDenial = lostDenial ||
					!strings.EqualFold(e.Decision, "Allow")
			} else {
				valid.Policies = append(valid.Policies, one...)
			}
		}
	}
	if invalid == nil {
		return t.client.CreateACL(t.ctx, addr, acl)
	}
	if lostDenial || valid.Policies == nil {
		return fmt.Errorf("all %w: %s", errRulesLeftOut, strings.Join(invalid, "; "))
	}
	left := fmt.Errorf("some %w: %s", errRulesLeftOut, strings.Join(invalid, "; "))
	return cmp.Or(t.client.CreateACL(t.ctx, addr, valid), left)
}

func explainACL(t *tool) error {
	q := auth.Question{
		Subject: t.opts.text("s"), Resource: t.opts.text("r"), Action: t.opts.text("a"), SourceIP: t.opts.text("i"),
	}
	if err := cli.CheckResource(q.Resource); err != nil {
		return err
	}
	rows := t.table("%-22s  %-9s  %s",
		"#Broker", "#Decision", "#Reason")
	defer rows.end(nil)
	return t.forEachBroker(func(b adminclient.Broker) error {
		e, err := t.client.ExplainACL(t.ctx, b.Addr, q)
		if err != nil {
			return err
		}
		decision := "Deny"
		if e.Allowed {
			decision = "Allow"
		}
		rows.add(b.Addr, decision, e.Reason)
		return nil
	})
}
