package adminclient

import (
	"slices"
	"strings"
	"testing"
)

func TestDescribeColdStorage(t *testing.T) {
	master := &brokerReport{info: map[string]string{"coldStoreSegments": "2", "coldStoreBytes": "2097152"}}
	replica := &brokerReport{Broker: Broker{Addr: "b2"}, info: map[string]string{"coldStoreFailing": "true"}}
	const want = "2 segments, 2 MiB; 0 MiB to upload; failing on b2"
	if got := describeColdStorage(master, []*brokerReport{master, replica}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	replica.info = map[string]string{"coldStoreCheck": "pending"}
	if got := describeColdStorage(master, []*brokerReport{replica}); !strings.HasSuffix(got, "no answer yet on b2") {
		t.Errorf("before the first check has ended: %q", got)
	}
	if got := describeColdStorage(&brokerReport{}, nil); got != "" {
		t.Errorf("a group without cold storage: %q", got)
	}
}

func TestColdStorageProblems(t *testing.T) {
	replica := func(addr, hours string, pairs ...string) *brokerReport {
		b := &brokerReport{Broker: Broker{Addr: addr}, info: map[string]string{"coldStoreSegments": "2"}}
		b.config = map[string]string{"coldStoreReservedTime": hours}
		for pair := range slices.Chunk(pairs, 2) {
			b.info[pair[0]] = pair[1]
		}
		return b
	}
	for want, other := range map[string]*brokerReport{
		"":              replica("b2", "-1"),
		"failing on b2": replica("b2", "-1", "coldStoreFailing", "true"),
		"on b2, stale":  replica("b2", "1", "coldStoreConflict", "stale"),
		"k is missing":  replica("b2", "-1", "coldStoreBadObjects", "1", "coldStoreBadObjectKeys", "k is missing"),

		"coldStoreReservedTime is -1 on b1 and 1 on b2": replica("b2", "1"),
	} {
		got := coldStorageProblems([]*brokerReport{replica("b1", "-1"), other, {}})
		if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	unchecked := replica("b1", "-1", "coldStoreUncheckedObjects", "2")
	if got := describeColdStorage(unchecked, []*brokerReport{unchecked}); !strings.Contains(got, "2 not checked yet") {
		t.Errorf("objects that were not checked: %q", got)
	}
}
