package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLatencyLogAndReadCoverEveryMessage(t *testing.T) {
	b := startFake(t)
	path := filepath.Join(t.TempDir(), "latencies")
	var sent, read Result
	if rc := b.load(t, &sent, "send", "--messages", "500", "--conns", "2", "--latency-log", path); rc != 0 {
		t.Fatalf("exit code %d: %+v", rc, sent)
	}
	text, err := os.ReadFile(path)
	if lines := strings.Count(string(text), "\n"); err != nil || lines != 500 {
		t.Fatalf("%d lines, error %v", lines, err)
	}
	for line := range strings.Lines(string(text)) {
		var due, latency float64
		if _, err := fmt.Sscan(line, &due, &latency); err != nil || due <= 0 || latency > sent.Latency.Max {
			t.Fatalf("line %q, error %v, maximum latency %v", line, err, sent.Latency.Max)
		}
	}
	if rc := b.load(t, &read, "read"); rc != 0 || read.Messages != 500 {
		t.Fatalf("exit code %d: %+v", rc, read)
	}
}
