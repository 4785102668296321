package console

import (
	"cmp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// wholeHost returns a host of castor server whose parts all have one state.
func wholeHost(name string, health status.Health) status.Host {
	h := status.Host{Name: name, Health: health}
	for _, k := range partKinds {
		h.Parts = append(h.Parts, status.Part{Kind: k.kind, Addr: name + ":1", Health: health})
	}
	return h
}

// rowText shows the cells of a row, and those that stand out with their tones.
func rowText(p *page, row []cell) string {
	var texts []string
	for _, c := range row {
		text := cmp.Or(p.T(c.Label), c.Text)
		if c.Tone == bad || c.Tone == caution {
			text += " (" + string(c.Tone) + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, "|")
}

func TestEachHostIsOneRow(t *testing.T) {
	master, degraded := wholeHost("mq0", status.HealthUp), wholeHost("mq1", status.HealthUp)
	master.Role, master.FloatingIP, master.Parts[1].Role = status.RoleMaster, "10.0.0.10", status.RoleLeader
	degraded.Health, degraded.Role = status.HealthDegraded, status.RoleReplica
	degraded.Parts[1].Health = status.HealthNotReady
	degraded.Parts[1].Detail = "it waits to be added to a quorum, as by castor host replace"
	lost, drained := wholeHost("mq2", status.HealthDown), wholeHost("mq3", status.HealthDown)
	lost.FloatingIPUnknown, lost.Parts[0].Detail, drained.Health = true, "connection refused", status.HealthDrained
	brokers := status.Host{Name: "mq4", Health: status.HealthDegraded, Parts: []status.Part{
		{Kind: status.PartBroker, Health: status.HealthUp}, {Kind: status.PartBroker, Health: status.HealthDown},
	}}
	p := &page{}
	rows := p.hostTable([]status.Host{master, degraded, lost, drained, brokers}).Rows
	for i, want := range []string{
		"mq0|Running|Master|10.0.0.10|Running|Leader|Running|Running|",
		"mq1|Degraded (caution)|Replica|–|Running|Not ready (caution)|Running|Running|" +
			"mq1:1: " + degraded.Parts[1].Detail,
		"mq2|Down (bad)|–|Unknown|Down|Down|Down|Down|",
		"mq3|Host drained|–|–|Down|Down|Down|Down|",
		"mq4|Degraded (caution)|–|–|–|–|Running: 1 of 2 (caution)|–|",
	} {
		check.Equal(t, "row", rowText(p, rows[i]), want)
	}

	p.Lang = "zh"
	text := rowText(p, p.hostTable([]status.Host{degraded}).Rows[0])
	check.Equal(t, text, strings.Join(englishWords(text), " "), "caution caution")
	check.Equal(t, "cells without a floating IP", strings.Count(text, "|"), len(rows[0])-2)
}
