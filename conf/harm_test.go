package conf

import (
	"slices"
	"testing"
)

func TestHarmOfAChange(t *testing.T) {
	keys := Keys(&Broker{})
	for _, c := range []struct {
		key, former, next, milder string
		isHarmless                bool
	}{
		{"fileReservedTime", "72", "7", "72", false},
		{"fileReservedTime", "0", "7", "7", true},
		{"coldStoreReservedTime", "-1", "720", "-1", false},
		{"coldStoreReservedTime", "720", "-1", "-1", true},
		{"diskSpaceCleanForciblyRatio", "85", "8", "85", false},
		{"cleanFileForciblyEnable", "false", "true", "false", false},
		{"cleanFileForciblyEnable", "true", "false", "false", false},
		{"deleteWhen", "04;05", "4;12", "4", false},
		{"deleteWhen", "04", "12", "", false},
		{"deleteWhen", "04;05", "05", "05", false},
		{"brokerPermission", "6", "4", "6", false},
		{"brokerPermission", "7", "6", "6", false},
		{"popPollingSize", "5", "9", "9", true},
		{"popPollingSize", "0", "9", "9", false},
		{"flushDiskType", "ASYNC_FLUSH", "SYNC_FLUSH", "SYNC_FLUSH", true},
		{"traceOn", "true", "false", "false", true},
		{"autoCreateTopicEnable", "true", "false", "false", false},
	} {
		h := keys[slices.IndexFunc(keys, func(k Key) bool { return k.Name == c.key })].Harm
		milder, isHarmless := h.Milder(c.former, c.next), h.IsExcluded(c.former, c.next)
		if milder != c.milder || isHarmless != c.isHarmless {
			t.Errorf("%+v: got %q and %t", c, milder, isHarmless)
		}
	}
}

func TestWithRetentionChangesOnlyTheKeysThatRemoveMessages(t *testing.T) {
	b := &Broker{}
	b.DeleteWhen, b.FileReservedTime = "12", 7
	values := map[string]string{"diskSpaceCleanForciblyRatio": "85", "fileReservedTime": "x", "maxMessageSize": "9999"}
	got := b.WithRetention(func(k Key, _ string) string { return values[k.Name] })
	if got.DeleteWhen != "" || got.DiskSpaceCleanForciblyRatio != 85 || got.FileReservedTime != 7 ||
		got.MaxMessageSize != 0 || b.DeleteWhen != "12" {
		t.Errorf("got %+v", got.Store)
	}
}
