package ha

import (
	"strings"
	"testing"
	"time"
)

func TestGuarantee(t *testing.T) {
	for _, c := range []struct {
		p    Guarantee
		want string
	}{
		{Guarantee{FlushInterval: 500 * time.Millisecond},
			"one broker has the message, in memory, on disk about 500ms later; there is no other copy"},
		{Guarantee{SyncFlush: true},
			"one broker has the message, on disk; there is no other copy"},
		{Guarantee{Replicated: true, InSync: 3},
			"this broker is a replica: the master acknowledges"},
		{Guarantee{Replicated: true, Master: true, InSync: 1, MinInSync: 2},
			"nothing is acknowledged: 1 replica is in sync, 2 are needed (minInSyncReplicas)"},
		{Guarantee{Replicated: true, Master: true, InSync: 1, MinInSync: 1, SyncFlush: true},
			"the master alone has the message, on disk: no other replica is in sync"},
		{Guarantee{Replicated: true, Master: true, InSync: 3, MinInSync: 2, SyncFlush: true},
			"all 3 replicas in sync have the message, on disk; it survives the loss of 2 of them"},
		{Guarantee{Replicated: true, Master: true, InSync: 3, MinInSync: 2, Disks: 2, SyncFlush: true},
			"all 3 replicas in sync have the message, 2 of them on disk; it survives the loss of 2 of them, " +
				"or a power loss of all"},
		{Guarantee{Replicated: true, Master: true, InSync: 2, MinInSync: 2, Disks: 2, SyncFlush: true},
			"all 2 replicas in sync have the message, on disk; it survives the loss of 1 of them, " +
				"or a power loss of all"},
		{Guarantee{Replicated: true, Master: true, InSync: 3, MinInSync: 2, Copies: 3, SyncFlush: true},
			"all 3 replicas in sync have the message, on disk; it survives the loss of 2 of them"},
		{Guarantee{Replicated: true, Master: true, InSync: 3, MinInSync: 2, Copies: 1, SyncFlush: true},
			"1 of 3 replicas in sync have the message, on disk; a switch can lose it (allAckInSyncStateSet=false)"},
	} {
		if got := c.p.String(); got != c.want {
			t.Errorf("%+v\n got %s\nwant %s", c.p, got, c.want)
		}
	}
}

func TestShortfallNamesTheKeyThatSetsTheMinimum(t *testing.T) {
	g := Guarantee{Replicated: true, Master: true, Sealed: true, InSync: 1, MinInSync: 2, Copies: 2}
	if got := g.String(); !strings.HasSuffix(got, "(minInSyncReplicas and inSyncReplicas)") {
		t.Error(got)
	}
}
