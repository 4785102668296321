package store

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// openGolden opens a store, finds every message in it, and returns the warnings of the start.
func openGolden(t *testing.T, cfg Config, want golden) string {
	t.Helper()
	core, logs := observer.New(zap.WarnLevel)
	s, err := Open(cfg, vfs.OS{}, clock.Real{}, zap.New(core))
	noErrors(t, err)
	(&testStore{Store: s, t: t}).checkGolden(want)
	noErrors(t, s.Close())
	var text strings.Builder
	for _, e := range logs.All() {
		fmt.Fprintln(&text, e.Message, e.ContextMap())
	}
	return text.String()
}

func TestTakeOverKeepsMessagesWhateverTheTopicTableSays_Slow(t *testing.T) {
	const without = `{"topicConfigTable":{}}`
	const with = `{"topicConfigTable":{"TopicCrash":{"readQueueNums":4}}}`
	utf16 := "\xff\xfe" + strings.Join(strings.Split(with, ""), "\x00") + "\x00"
	for name, tt := range map[string]struct{ primary, backup, warning string }{
		"byte order mark":  {"\uFEFF" + with, without, ""},
		"UTF-16":           {utf16, "", ""},
		"empty":            {"", without, ".bak file was used"},
		"zeros":            {"\x00\x00\x00", without, ".bak file was used"},
		"empty, no backup": {"", "", "topics.json: the Java broker has left an empty file"},
		"edited":           {without, with, "TopicCrash"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, want := unpack(t, "java-crashed")
			path := filepath.Join(dir, "config", "topics.json")
			noErrors(t, os.WriteFile(path, []byte(tt.primary), 0o644),
				os.WriteFile(path+".bak", []byte(tt.backup), 0o644))
			got := openGolden(t, goldenConfig(dir), want)
			if !strings.Contains(got, tt.warning) || tt.warning == "" && strings.Contains(got, "TopicCrash") {
				t.Errorf("want the warning %q, got %s", tt.warning, got)
			}
			if got := openGolden(t, goldenConfig(dir), want); got != "" {
				t.Errorf("the second start warns: %s", got)
			}
			noErrors(t, os.Chtimes(path, time.Time{}, time.Now().Add(time.Hour)))
			if got := openGolden(t, goldenConfig(dir), want); !strings.Contains(got, path) {
				t.Errorf("an edit is not reported: %s", got)
			}
		})
	}
}

func TestFileSizesComeFromTheStore(t *testing.T) {
	dir, want := unpack(t, "java-crashed")
	cfg := goldenConfig(dir)
	cfg.SegmentSize = 1 << 30
	if got := openGolden(t, cfg, want); !strings.Contains(got, "mappedFileSizeCommitLog") {
		t.Errorf("warnings: %s", got)
	}
	cfg.QueueFile, cfg.IndexItems = 6_000_000, 5000
	if in, err := Inspect(cfg, vfs.OS{}, nil); err != nil || len(in.Problems) > 0 {
		t.Fatal(in, err)
	}
	noErrors(t, Export(cfg, vfs.OS{}, zap.NewNop(), t.TempDir()))
	setAside, _ := filepath.Glob(filepath.Join(dir, "index", "*.bad"))
	if after, _ := existingLayout(cfg, vfs.OS{}); after.QueueFile != 6000 || len(setAside) > 0 {
		t.Fatalf("the export has changed files: queues of %d bytes, %v", after.QueueFile, setAside)
	}
}

func TestExportMakesNoStore(t *testing.T) {
	parent := t.TempDir()
	for _, dir := range []string{parent, filepath.Join(parent, "typo")} {
		err := Export(testConfig(dir, false), vfs.OS{}, zap.NewNop(), filepath.Join(dir, "config"))
		if made, _ := os.ReadDir(parent); err == nil || !strings.Contains(err.Error(), "no store") || len(made) > 0 {
			t.Fatal(err, made)
		}
	}
}

func TestTakeOverWarnsOfAnUnknownRequestMode(t *testing.T) {
	dir, want := unpack(t, "java-crashed")
	text := []byte(`{"messageRequestModeMap":{"T":{"G":{"mode":"POP."}}}}`)
	noErrors(t, os.WriteFile(filepath.Join(dir, "config", "messageRequestMode.json"), text, 0o644))
	if got := openGolden(t, goldenConfig(dir), want); !strings.Contains(got, "unknown mode") {
		t.Errorf("warnings: %s", got)
	}
}
