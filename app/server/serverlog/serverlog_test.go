package serverlog

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFileRotates(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "broker.log")
	l, _ := New(io.Discard, "info", false)
	if err := l.OpenFile(dir, "broker"); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.files.open[0].out.Compress = false // Compression would outlast the test.
	if err := os.Truncate(path, fileMiB<<20); err != nil {
		t.Fatal(err)
	}
	l.Info("after rotation")
	text, _ := os.ReadFile(path)
	rotated, _ := filepath.Glob(filepath.Join(dir, "broker-*.log"))
	if len(rotated) != 1 || len(text) > 100 || !strings.Contains(string(text), "after rotation") {
		t.Errorf("rotated %v, %d bytes in the current file", rotated, len(text))
	}
}

func TestAnnounceKeepsJSONValidAtAnyLevel(t *testing.T) {
	var console bytes.Buffer
	l, _ := New(&console, "error", true)
	l.Info("hidden")
	l.Announce("boot success")
	var entry struct{ Msg string }
	if err := json.Unmarshal(console.Bytes(), &entry); err != nil || entry.Msg != "boot success" {
		t.Errorf("%v: %s", err, &console)
	}
}
