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
)

func TestAcceptLossLetsAStoreStartAgain(t *testing.T) {
	root, file := t.TempDir(), filepath.Join(t.TempDir(), "broker.conf")
	keys := "storePathRootDir=" + root + "\nmappedFileSizeCommitLog=65536\nmaxMessageSize=1024\n"
	check.NoError(t, os.WriteFile(file, []byte(keys), 0o600))
	refused := func(err error, text string) {
		t.Helper()
		check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), text), true)
	}
	refused(AcceptLoss(t.Context(), nil), "-c")
	refused(AcceptLoss(t.Context(), []string{"-c", file}), "no store")

	open := func(replicated bool) (*store.Store, error) {
		_, cfg, err := LoadConfig(file, "")
		check.NoError(t, err)
		cfg.Replicated = replicated
		return store.Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())
	}
	st := check.Must(open(true))
	check.NoError(t, errors.Join(st.Reset(65536), st.Close(), os.Remove(filepath.Join(root, "state.db"))))
	_, err := open(false)
	refused(err, "castor store accept-loss")
	check.NoError(t, AcceptLoss(t.Context(), []string{"-c", file}))
	check.NoError(t, check.Must(open(false)).Close())
}
