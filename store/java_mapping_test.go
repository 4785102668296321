package store

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

func TestStoreThatJavaHasUsedSinceRisesWithItsQueueMappings(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	cfg.Replicated = true
	s := openStore(t, cfg, vfs.OS{})
	s.stop()
	// A Java broker has used the store since.
	check.NoError(t, os.MkdirAll(filepath.Join(cfg.Root, "config"), 0o755))
	check.NoError(t, os.WriteFile(filepath.Join(cfg.Root, layout.AbortBackup), nil, 0o644))
	for _, name := range []string{"topics.json", "topicQueueMapping.json"} {
		text := check.Must(os.ReadFile(filepath.Join("testdata", "java-v5", "config", name)))
		check.NoError(t, os.WriteFile(filepath.Join(cfg.Root, "config", name), text, 0o644))
	}
	cfg.DespiteLosses = true
	s = openStore(t, cfg, vfs.OS{})
	defer s.stop()
	check.Equal(t, "level", s.Level(), format.Current)
	check.Equal(t, "queues", len(s.State.QueueMappings()[0].HostedQueues), 3)
}
