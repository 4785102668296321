package settings

import (
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAFileInUTF16IsReadAndMarked(t *testing.T) {
	cfg, disk := conf.Default[conf.Broker](), vfs.OS{}
	cfg.StorePathRootDir = t.TempDir()
	cfg.BrokerConfigPath = t.TempDir() + "/broker.conf"
	check.NoError(t, disk.WriteFileAtomic(cfg.BrokerConfigPath, []byte(check.UTF16("a=1\r\nb=2\r\n"))))
	s, _ := Load(cfg, disk, zap.NewNop())
	check.Equal(t, "the lines", text(s.file.lines), "a=1 b=2")

	check.NoError(t, conf.EditFile(markingFS{disk, of("a=3"), 7}, cfg.BrokerConfigPath, of("a=3")))
	s, _ = Load(cfg, disk, zap.NewNop())
	check.Equal(t, "the lines after an edit", text(s.file.lines), "a=3 b=2")
	check.Equal(t, "the marked ones", text(s.file.marked()), "a=3")
}
