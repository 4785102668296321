package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

func TestQueueMappingsOfAJavaStoreNeedLevel3(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	cfg.Replicated = true
	s := openStore(t, cfg, vfs.OS{})
	check.NoError(t, s.RaiseLevel(format.Level2))
	s.stop()
	// A Java broker has used the store since.
	check.NoError(t, os.MkdirAll(filepath.Join(cfg.Root, "config"), 0o755))
	check.NoError(t, os.WriteFile(filepath.Join(cfg.Root, layout.AbortBackup), nil, 0o644))
	for _, name := range []string{"topics.json", "topicQueueMapping.json"} {
		text := check.Must(os.ReadFile(filepath.Join("testdata", "java-v5", "config", name)))
		check.NoError(t, os.WriteFile(filepath.Join(cfg.Root, "config", name), text, 0o644))
	}
	cfg.DespiteLosses = true
	_, err := open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop(), false)
	check.Equal(t, "refused", errors.Is(err, format.ErrTooLow), true)
	root := cfg.closedDir(vfs.OS{})
	check.NoError(t, root.LoadLevel(0))
	check.Equal(t, "level after the refusal", root.Level(), format.Level2)

	cfg.Replicated = false
	s = openStore(t, cfg, vfs.OS{})
	defer s.stop()
	check.Equal(t, "level", s.Level(), format.Level3)
	check.Equal(t, "queues", len(s.State.QueueMappings()[0].HostedQueues), 3)
}
