package mqadmin

import (
	"errors"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

func quotaCommands() []command {
	target := []option{
		brokerOption, mastersOption, required("s", "subject", kindName,
			"User:name, Topic:name or Group:name, with commas"),
	}
	briefs := [len(adminext.QuotaKinds)]string{
		"messages sent per second", "bytes sent per second", "messages consumed per second",
		"bytes consumed per second", "connections of a user", "pending timers of a user", "open transactions of a user",
	}
	var limits []option
	for i, kind := range adminext.QuotaKinds {
		number := kindInt64
		if adminext.CountsBytes(kind) {
			number = kindBytes
		}
		limits = append(limits, opt("", kind, number, briefs[i]+"; 0 removes the quota"))
	}
	return []command{{
		name: "updateQuota", brief: "Sets quotas of users, topics or consumer groups.", run: updateQuota,
		example: "-c DefaultCluster -s User:alice --messagesIn 1000",
		oneOf:   brokerOrCluster, options: append(target, limits...),
	}, {
		name: "deleteQuota", brief: "Removes all quotas of users, topics or consumer groups.", run: deleteQuota,
		example: "-c DefaultCluster -s User:alice",
		loss:    loses("All quotas of %s are deleted.", "s"),
		oneOf:   brokerOrCluster, options: target,
	}, {
		name: "listQuota", brief: "Lists quotas and their use.", run: listQuota, oneOf: brokerOrCluster, json: true,
		example: "-c DefaultCluster",
		options: []option{brokerOption, mastersOption, opt("s", "subject", kindText, "part of a subject")},
	}}
}

func updateQuota(t *tool) error {
	limits := map[string]int64{}
	for _, kind := range adminext.QuotaKinds {
		if t.opts.has(kind) {
			limits[kind] = t.opts.int64(kind, 0)
		}
	}
	if len(limits) == 0 {
		return errors.New("no quota is given, such as --messagesIn 1000")
	}
	subjects, err := t.resourcesOption("s", "subject")
	if err == nil {
		err = t.changeQuotas("update", limits)
	}
	if err == nil {
		t.warnOfMissingSubjects(subjects)
	}
	return err
}

// warnOfMissingSubjects names the users, topics and consumer groups that none of the selected masters has.
func (t *tool) warnOfMissingSubjects(subjects []string) {
	var masters []adminclient.Broker
	err := t.forEachMaster(func(b adminclient.Broker) error {
		masters = append(masters, b)
		return nil
	})
	if err != nil {
		return
	}
	for _, remark := range t.client.MissingSubjects(t.ctx, masters, subjects) {
		t.warnf("%s", remark)
	}
}

func deleteQuota(t *tool) error { return t.changeQuotas("delete", adminclient.NoLimits()) }

func (t *tool) changeQuotas(verb string, limits map[string]int64) error {
	var list []adminext.Quota
	for _, subject := range cli.SplitList(t.opts.text("s"), ",") {
		list = append(list, adminext.Quota{Subject: subject, Limits: limits})
	}
	return t.confirmingEditor(verb+" quota").SetQuotas(t.ctx, list...)
}

func listQuota(t *tool) error {
	rows := t.table("%-22s  %-30s  %-14s  %-12v  %-14v  %v",
		"#Broker", "#Subject", "#Quota", "#Limit", "#Use", "#Throttled")
	defer rows.end(nil)
	return t.forEachMaster(func(b adminclient.Broker) error {
		list, err := t.client.Quotas(t.ctx, b.Addr, t.opts.text("s"))
		for _, u := range list {
			rows.add(b.Addr, u.Subject, u.Kind, u.Limit, twoPlaces(u.Use), u.Throttled)
		}
		return err
	})
}
