package metrics

import (
	"strings"

	"github.com/castor-mq/castor/internal/base/pod"
)

var settingsSection = section{status: settingsStatus, metrics: []Metric{
	{
		Name: "rocketmq_go_differing_settings", Type: gauge, Labels: []string{"reason"},
		Help: "Settings of the broker group with another value in this replica's file (file), " +
			"in force on it (unapplied), or proposed by it (unlogged).",
		Collect: func(s *scrape) {
			status := s.settings()
			s.add(float64(len(status.File)), "file")
			s.add(float64(len(status.Unapplied)), "unapplied")
			s.add(float64(len(status.Unlogged)), "unlogged")
		},
	},
	{
		Name: "rocketmq_go_weak_protection", Type: gauge,
		Help:    "Whether this replica refuses clients because its access control is weaker than its broker group's.",
		Collect: func(s *scrape) { s.addBool(s.settings().Exposed != nil) },
	},
}}

func settingsStatus(s *figures, t statusTable) {
	status := s.settings()
	for key, lines := range map[string][]string{
		"settingsOfFile": status.File, "settingsUnapplied": status.Unapplied, "settingsUnlogged": status.Unlogged,
	} {
		if len(lines) > 0 {
			t[key] = strings.Join(lines, "; ")
		}
	}
	for key, value := range status.Unedited {
		t["uneditedSetting."+key] = value
	}
	if keys := s.Config().UnknownKeys; keys != "" {
		t["settingsUnknown"] = keys
	}
	if s.Pod.Name != "" {
		t[pod.Field] = s.Pod.Encode()
	}
	if status.Exposed != nil {
		t["weakProtection"] = status.Exposed.Remark
	}
}
