package iotime

import (
	"testing"
	"time"
)

func TestBucketsAreCumulativeAndIncludeTheirBounds(t *testing.T) {
	var h Histogram
	for _, took := range []time.Duration{0, time.Second, 2 * time.Second, time.Minute} {
		h.Observe(took)
	}
	count, sum, buckets := h.Read()
	if count != 4 || sum != 63 || buckets[0.3] != 1 || buckets[1] != 2 || buckets[3] != 3 {
		t.Errorf("count %d, sum %v, buckets %v", count, sum, buckets)
	}
}
