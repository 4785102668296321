package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/status"
)

var (
	healthBadges = map[status.Health]cell{
		status.HealthUp: badge(good, "Running"), status.HealthNotReady: badge(caution, "Not ready"),
		status.HealthDown: badge(bad, "Down"), status.HealthUnknown: unknownCell(),
		status.HealthDegraded: badge(caution, "Degraded"), status.HealthDrained: badge(neutral, "Host drained"),
	}
	roleLabels = map[string]label{status.RoleMaster: "Master", status.RoleReplica: "Replica"}
	partKinds  = []struct {
		kind  string
		label label
	}{
		{status.PartNameServer, "Name server"}, {status.PartController, "Controller"},
		{status.PartBroker, "Broker"}, {status.PartProxy, "Proxy"},
	}
)

// hostTable has one row for each host. It leaves out the floating IP if no host can have one.
func (p *page) hostTable(hosts []status.Host) *table {
	floats := slices.ContainsFunc(hosts, func(h status.Host) bool { return h.FloatingIP != "" || h.FloatingIPUnknown })
	columns := []label{"Host", "State", "Role"}
	if floats {
		columns = append(columns, "Floating IP")
	}
	for _, k := range partKinds {
		columns = append(columns, k.label)
	}
	t := newTable(append(columns, "")...)
	for _, h := range hosts {
		row := []any{h.Label(), healthBadges[h.Health], roleCell(h)}
		if floats {
			row = append(row, floatingCell(h))
		}
		for _, k := range partKinds {
			row = append(row, p.partsCell(h, k.kind))
		}
		t.add(append(row, p.hostDetails(h))...)
	}
	return t
}

func roleCell(h status.Host) cell {
	if h.Role == "" {
		return cell{Text: "–"}
	}
	return cell{Label: roleLabels[h.Role]}
}

func floatingCell(h status.Host) cell {
	switch {
	case h.FloatingIP != "":
		return cell{Text: h.FloatingIP}
	case h.FloatingIPUnknown:
		return unknownCell()
	default:
		return cell{Text: "–"}
	}
}

// partsCell sums up the parts of one kind. Only a part that makes its host degraded stands out, so
// that a lost host is marked once.
func (p *page) partsCell(h status.Host, kind string) cell {
	parts := slices.DeleteFunc(slices.Clone(h.Parts), func(part status.Part) bool { return part.Kind != kind })
	troubled := slices.DeleteFunc(slices.Clone(parts), func(part status.Part) bool {
		return part.Health == status.HealthUp
	})
	var c cell
	switch {
	case len(parts) == 0:
		return cell{Text: "–"}
	case len(parts) > 1:
		c = cell{Text: p.T("Running: %d of %d", len(parts)-len(troubled), len(parts)), Tone: caution}
	case len(troubled) == 0 && parts[0].Role == status.RoleLeader:
		c = cell{Label: "Leader"}
	default:
		c = healthBadges[parts[0].Health]
	}
	if len(troubled) == 0 || h.Health != status.HealthDegraded {
		c.Tone = ""
	}
	return c
}

// hostDetails names the pods, and says why parts are not up. A lost host has one finding for all
// of them.
func (p *page) hostDetails(h status.Host) cell {
	var details []string
	for _, part := range h.Parts {
		if part.Detail != "" && h.Health != status.HealthDown {
			details = append(details, cmp.Or(part.Pod.Name, part.Addr)+": "+p.sentence(part.Detail))
		} else if part.Pod.Name != "" {
			details = append(details, part.Pod.Name)
		}
	}
	if len(details) == 0 {
		return cell{}
	}
	return prose(strings.Join(details, "; "))
}
