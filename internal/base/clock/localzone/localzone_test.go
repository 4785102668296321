package localzone

import (
	"testing"
	"time"
)

func TestLoad(t *testing.T) {
	july := time.Date(2020, 7, 1, 0, 0, 0, 0, time.UTC)
	for name, want := range map[string]string{
		"Asia/Shanghai": "+08:00", ":Asia/Tokyo": "+09:00", "CST-8": "+08:00", "GMT+8": "+08:00",
		"GMT-0330": "-03:30", "CET-1CEST,M3.5.0,M10.5.0/3": "+02:00", "Asia/Beijing": "",
	} {
		got := ""
		if zone, err := Load(name); err == nil {
			got = july.In(zone).Format("-07:00")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
