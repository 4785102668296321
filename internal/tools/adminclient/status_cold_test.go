package adminclient

import (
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
