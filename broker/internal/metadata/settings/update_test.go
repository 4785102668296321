package settings

import (
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
)

type oldStore struct{ Store }

func (oldStore) Level() format.Level { return format.Level3 }

// watchedFS calls beforeRead where a crash would leave the new memory beside the old file.
type watchedFS struct {
	vfs.FS
	beforeRead func()
}

func (w watchedFS) ReadFile(path string) ([]byte, error) {
	w.beforeRead()
	return w.FS.ReadFile(path)
}

func TestCrashBeforeTheFileIsRewrittenProposesNothing(t *testing.T) {
	dir, disk := t.TempDir(), vfs.OS{}
	cfg := &conf.Broker{}
	cfg.BrokerConfigPath = dir + "/broker.conf"
	check.NoError(t, disk.WriteFileAtomic(cfg.BrokerConfigPath, []byte("fileReservedTime=2\n")))
	s := &Service{path: dir + "/" + format.SettingsFile, log: zap.NewNop()}
	s.memory = memory{File: of("fileReservedTime=1"), Written: of("fileReservedTime=2")}
	edits := "the file was not read"
	s.deps = Deps{Config: func() *conf.Broker { return cfg }, Store: oldStore{}, FS: watchedFS{disk, func() {
		edits = text(check.Must(readMemory(disk, s.path)).next(of("fileReservedTime=2")).Edits)
	}}}
	s.copyToFile(of("fileReservedTime=3"))
	check.Equal(t, "edits after a crash", edits, "")
	later := s.memory.next(of("fileReservedTime=2"))
	check.Equal(t, "an operator's later edit", text(later.Edits), "fileReservedTime=2")
}
