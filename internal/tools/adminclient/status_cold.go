package adminclient

import "fmt"

// describeColdStorage summarizes a group's cold storage, or returns "" if it has none.
func describeColdStorage(master *brokerReport, replicas []*brokerReport) string {
	if _, used := master.info["coldStoreSegments"]; !used {
		return ""
	}
	text := fmt.Sprintf("%d segments, %d MiB; %d MiB to upload", master.number("coldStoreSegments"),
		master.number("coldStoreBytes")>>20, master.number("coldStoreBacklogBytes")>>20)
	for _, b := range replicas {
		if b.info["coldStoreFailing"] == "true" {
			text += "; failing on " + b.Addr
		} else if b.info["coldStoreCheck"] == "pending" {
			text += "; no answer yet on " + b.Addr
		} else if b.info["coldStoreRestoring"] == "true" {
			text += "; restoring on " + b.Addr
		}
	}
	return text
}
