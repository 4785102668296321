package rocketmq

import "testing"

// A string of one character hashes to its code, so these are Guava's consistentHash(i, 100).
func TestQueueOfGroup(t *testing.T) {
	for i, want := range []int32{0, 55, 62, 8, 45, 59, 86, 97, 82, 59} {
		if got := QueueOfGroup(string(rune(i)), 100); got != want {
			t.Errorf("hash %d has queue %d, want %d", i, got, want)
		}
	}
}
