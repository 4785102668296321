package store

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/oldstore"
	"github.com/castor-mq/castor/store/internal/layout"
)

func TestLevelRisesAndSurvivesARestart(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.OS{})
	if s.Level() != format.Oldest {
		t.Errorf("a new store is at level %d", s.Level())
	}
	if err := errors.Join(s.RaiseLevel(format.Current), s.RaiseLevel(format.Level1)); err != nil {
		t.Fatal(err)
	}
	if err := s.RaiseLevel(format.Current + 1); !errors.Is(err, format.ErrUnsupported) {
		t.Errorf("raising to an unknown level: %v", err)
	}
	s.kill()
	s = openStore(t, cfg, vfs.OS{})
	defer s.stop()
	if s.Level() != format.Current {
		t.Errorf("level %d after a restart", s.Level())
	}
}

// The releases below level 4 keep no summary of the queues, so the first start rebuilds them.
func TestOldStoreIsSavedBeforeItRises(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.OS{})
	acked := s.putInTopics(3, "first")
	s.stop()
	oldstore.SetLevel(t, cfg.Root, format.Level3)
	check.NoError(t, os.Remove(s.Dir(queueSummaryFile)))
	for i, start := range []string{"the first start", "the start after a kill"} {
		s.Store = check.Must(Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop()))
		check.Equal(t, "the level after "+start, s.Level(), format.Oldest)
		rebuilds := s.stats.Dispatched.Load() >= int64(len(acked))
		check.Equal(t, "whether "+start+" rebuilds the queues", rebuilds, i == 0)
		s.verify(acked)
		check.NoError(t, s.abandon())
	}
}

func TestStoreOfAJavaBrokerOrItsFollowerRisesToTheCurrentLevel(t *testing.T) {
	dir, _ := unpack(t, "java-v5")
	taken := openStore(t, goldenConfig(dir), vfs.OS{})
	defer taken.stop()
	check.Equal(t, "the level after a take-over", taken.Level(), format.Current)

	follower := openStore(t, testConfig(t.TempDir(), false), vfs.OS{})
	defer follower.stop()
	check.NoError(t, follower.DeferJavaImport())
	check.Equal(t, "the level behind a Java master", follower.Level(), format.Current)
}

func TestUnknownLevelIsRefusedWithoutChanges(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.OS{})
	s.put("T", 0, "key", 100)
	s.stop()
	contents := func() map[string]string {
		files := map[string]string{}
		err := filepath.WalkDir(cfg.Root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			data, err := os.ReadFile(path)
			files[path] = string(data)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	for text, want := range map[string]string{"200\r\n": "unsupported format level 200", "": "not a format level"} {
		if err := os.WriteFile(s.Dir(levelFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if text == "" { // The checkpoint has a copy of the level.
			check.NoError(t, os.Remove(s.Dir(layout.CheckpointFile)))
		}
		before := contents()
		_, openErr := Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop())
		_, inspectErr := Inspect(cfg, vfs.OS{}, nil)
		for _, err := range []error{openErr, inspectErr} {
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), levelFile) {
				t.Errorf("level %q: got %v, want %q", text, err, want)
			}
		}
		if !maps.Equal(before, contents()) {
			t.Errorf("level %q: the store was changed", text)
		}
	}
}
