package cli

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
)

func TestSettingHintKnowsTheWordsOfOtherProducts(t *testing.T) {
	var names []string
	for _, k := range conf.Keys(&conf.Broker{}) {
		names = append(names, k.Name)
	}
	hints := map[string]string{
		"log.retention.hours": "fileReservedTime", "compactionDeleteRetention": "compactionDeleteRetentionMs",
	}
	for _, known := range settingsByWord {
		hints[known.word] = known.setting
	}
	for name, want := range hints {
		if got := SettingHint(name, names); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %s", name, got, want)
		}
	}
}
