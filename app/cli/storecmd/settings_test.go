package storecmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

func TestExportFailsWhileTheFileHasAShorterRetention(t *testing.T) {
	file := filepath.Join(t.TempDir(), "broker.conf")
	text := "storePathRootDir=" + t.TempDir() + "\nmappedFileSizeCommitLog=65536\nmaxMessageSize=1024\n" +
		"messageIndexEnable=false\n"
	check.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	keys, cfg, err := LoadConfig(file, "")
	check.NoError(t, err)
	st := check.Must(store.Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop()))
	check.NoError(t, errors.Join(st.Propose(nil, state.SettingPut("fileReservedTime", "720")), st.Close()))

	got := fmt.Sprint(Export(t.Context(), []string{"-c", file}))
	check.Equal(t, got, strings.Contains(got, "set fileReservedTime=720 in "+file), true)
	check.NoError(t, os.WriteFile(file, []byte(text+"fileReservedTime=720\n"), 0o600))
	check.NoError(t, Export(t.Context(), []string{"-c", file}))

	var out strings.Builder
	group := groupSettings{map[string]string{"traceOn": "false", "brokerPermission": "6"}}
	check.NoError(t, group.compare(&out, keys, file))
	check.Equal(t, out.String(), strings.HasSuffix(out.String(), ":\ntraceOn=false\n"), true)
}
