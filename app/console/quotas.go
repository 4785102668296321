package console

import (
	"math"
	"strings"

	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

func showQuotas(r *request) error {
	r.Title = r.T("Quotas")
	brokers, err := r.masters()
	if err != nil {
		return err
	}
	t := newTable("Subject", "Quota", "Limit", "Use", "State", "Throttled requests", "Broker", "")
	for b, list := range askEachAbout(r, brokers, r.admin.Quotas, r.text("q")) {
		for _, u := range list {
			remove := href("/quotas", "subject", u.Subject, "quota", u.Kind, "limit", 0, "broker", b.Name)
			state := badge(good, "Within the limit")
			if u.Use >= adminext.QuotaUsedUp*float64(u.Limit) {
				state = badge(caution, "At the limit")
			}
			t.add(subjectCell(u.Subject), u.Kind, u.Limit, int64(math.Round(u.Use)), state, u.Throttled, b.Name,
				button("Delete", remove))
		}
	}
	t.Rows = paged(r, t, "page", t.Rows)
	r.add(block{Form: getForm("Filter", r.textField("Name contains", "q")), Table: t})
	kind := choice("Quota", "quota", "").withValues(adminext.QuotaKinds[:]...)
	r.add(block{
		Heading: r.T("Set a quota"),
		Note:    "Subjects: User:shop, Topic:orders, Group:billing. Rates are per second and broker. 0 means no quota.",
		Form: postForm("/quotas", "Save", r.textField("Subject", "subject").required(), kind,
			r.textField("Limit", "limit").required(), brokerChoice(brokers)),
	})
	return nil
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
	subject := r.text("subject")
	kind := r.text("quota")
	limit := r.number("limit", 0, math.MaxInt64)
	if r.invalid != nil {
		return r.invalid
	}
	if err := cli.CheckResource(subject); err != nil && limit > 0 { // Any quota can be removed.
		return err
	}
	if !r.confirmed("Set a quota", "Set the quota %s of %s to %d? 0 removes it.", kind, subject, limit) {
		return nil
	}
	quota := adminext.Quota{Subject: subject, Limits: map[string]int64{kind: limit}}
	return r.redirect(r.edit(func(e *change.Editor) error { return e.SetQuotas(r.ctx, quota) }), "/quotas?done=1")
}
