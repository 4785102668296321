package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

func TestDescribeColdStorage(t *testing.T) {
	master := &brokerReport{BrokerState: stateOf(fields{"coldStoreSegments": "2", "coldStoreBytes": "2097152"})}
	replica := &brokerReport{
		Broker: adminclient.Broker{Addr: "b2"}, BrokerState: stateOf(fields{"coldStoreFailing": "true"}),
	}
	const want = "2 segments, 2.0 MiB; 0 B to upload; failing on b2"
	if got := describeColdStorage(master, []*brokerReport{master, replica}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	replica.BrokerState = stateOf(fields{"coldStoreCheck": "pending"})
	if got := describeColdStorage(master, []*brokerReport{replica}); !strings.HasSuffix(got, "no answer yet on b2") {
		t.Errorf("before the first check has ended: %q", got)
	}
	if got := describeColdStorage(&brokerReport{}, nil); got != "" {
		t.Errorf("a group without cold storage: %q", got)
	}
}

func TestColdStorageProblems(t *testing.T) {
	replica := func(addr string, pairs ...string) *brokerReport {
		b := &brokerReport{
			Broker: adminclient.Broker{Addr: addr}, BrokerState: stateOf(fields{"coldStoreSegments": "2"}),
		}
		for pair := range slices.Chunk(pairs, 2) {
			b.Table[pair[0]] = pair[1]
		}
		b.BrokerStatus = adminext.DecodeBrokerStatus(b.Table)
		return b
	}
	for want, other := range map[string]*brokerReport{
		"":              replica("b2"),
		"failing on b2": replica("b2", "coldStoreFailing", "true"),
		"on b2, stale":  replica("b2", "coldStoreConflict", "stale"),
		"k is missing":  replica("b2", "coldStoreBadObjects", "1", "coldStoreBadObjectKeys", "k is missing"),
	} {
		got := coldStorageProblems([]*brokerReport{replica("b1"), other, {}})
		if len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	unchecked := replica("b1", "coldStoreUncheckedObjects", "2")
	if got := describeColdStorage(unchecked, []*brokerReport{unchecked}); !strings.Contains(got, "2 not checked yet") {
		t.Errorf("objects that were not checked: %q", got)
	}
}

func stateOf(table map[string]string) adminclient.BrokerState {
	return adminclient.BrokerState{BrokerStatus: adminext.DecodeBrokerStatus(table)}
}
