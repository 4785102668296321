package console

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

func showQuotas(r *request) error {
	r.Title = r.T("Quotas")
	brokers, err := r.masters()
	if err != nil {
		return err
	}
	t := newTable("Subject", "Quota", "Limit", "Use", "State", "Throttled requests", "Broker", "")
	var subjects []string // One for each row.
	for b, list := range askEachAbout(r, brokers, r.admin.Quotas, r.text("q")) {
		for _, u := range list {
			remove := href("/quotas", "subject", u.Subject, "quota", u.Kind, "limit", 0, "broker", b.Name)
			state := badge(good, "Within the limit")
			if u.Use >= adminext.QuotaUsedUp*float64(u.Limit) {
				state = badge(caution, "At the limit")
			}
			subjects = append(subjects, u.Subject)
			t.add(subjectCell(u.Subject), u.Kind, u.Limit, int64(math.Round(u.Use)), state, u.Throttled, b.Name,
				button("Delete", remove))
		}
	}
	missing := r.admin.FindMissing(r.ctx, brokers, subjects)
	stateColumn := slices.IndexFunc(t.Columns, func(c cell) bool { return c.Label == "State" })
	for i, subject := range subjects {
		if _, isMissing := missing[subject]; isMissing {
			t.Rows[i][stateColumn] = badge(caution, "No such subject")
		}
	}
	t.Rows = paged(r, t, "page", t.Rows)
	r.add(block{Form: getForm("Filter", r.textField("Name contains", "q")), Table: t})
	r.add(block{
		Heading: r.T("Set a quota"),
		Note:    "Subjects: User:shop, Topic:orders, Group:billing. Rates are per second and broker. 0 means no quota.",
		Form:    r.quotaForm(),
	})
	return nil
}

func (r *request) quotaForm() *form {
	return postForm("/quotas", "Save", r.textField("Subject", "subject").required(),
		choice("Quota", "quota", "").withValues(adminext.QuotaKinds[:]...), r.textField("Limit", "limit").required(),
		r.sentBrokerChoice())
}

// subjectCell links to the page of a quota's subject.
func subjectCell(subject string) cell {
	kind, name, _ := strings.Cut(subject, ":")
	if kind = strings.ToLower(kind); kind != "user" && kind != "topic" && kind != "group" {
		return toCell(subject)
	}
	return link(subject, href("/"+kind, kind, name))
}

func saveQuota(r *request) error {
	r.Title = r.T("Set a quota")
	subject := r.text("subject")
	kind := r.text("quota")
	limit := r.number("limit", 0, math.MaxInt64)
	quota := adminext.Quota{Subject: subject, Limits: map[string]int64{kind: limit}}
	_, _, subjectErr := schema.ParseQuotaSubject(subject)
	if limit > 0 { // Any quota can be removed.
		subjectErr = cmp.Or(subjectErr, cli.CheckResource(subject))
	}
	err := cmp.Or(r.blame("subject", subjectErr), r.invalid, r.blame("quota", schema.ValidateQuota(quota)))
	if err != nil {
		return err
	}
	e, err := r.editor()
	if err != nil {
		return err
	}
	if limit > 0 {
		r.warnOfMissing(e, subject)
	}
	if !r.confirmed("Set a quota", "Set the quota %s of %s to %d? 0 removes it.", kind, subject, limit) {
		return nil
	}
	return r.redirect(e.SetQuotas(r.ctx, quota), "/quotas?done=1")
}
