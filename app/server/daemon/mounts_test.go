package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/mounts"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestNoServerStartsEmptyWithoutItsDisk(t *testing.T) {
	for kind, c := range map[string]struct{ keys, witness string }{
		"broker":  {"storePathRootDir=DISK", "castor.checkpoint"},
		"namesrv": {"kvConfigPath=DISK/kv.json", "kv.json.owners"},
		"controller": {"controllerStorePath=DISK\ncontrollerDLegerPeers=n0-127.0.0.1:1\ncontrollerDLegerSelfId=n0\n" +
			"controllerDLegerGroup=g", "raft.db"},
		"server": {"dataDir=DISK", "parts/lock"},
	} {
		t.Run(kind, func(t *testing.T) {
			disk, notes, file := vfs.Resolve(t.TempDir()), t.TempDir(), filepath.Join(t.TempDir(), "conf")
			t.Setenv(mounts.Variable, notes)
			t.Setenv("CASTOR_RUN_DIR", off)
			note := filepath.Join(notes, "disk", mounts.NoteName(filepath.Join(disk, c.witness)))
			check.NoError(t, os.Mkdir(filepath.Dir(note), 0o700))
			chain := []string{disk}
			for dir := disk; dir != "/"; chain = append(chain, dir) {
				dir = filepath.Dir(dir)
			}
			check.NoError(t, os.WriteFile(note, []byte(`{"mounts":["`+strings.Join(chain, `","`)+`"]}`), 0o600))
			keys := "bindAddress=127.0.0.1\n" + strings.ReplaceAll(c.keys, "DISK", disk)
			check.NoError(t, os.WriteFile(file, []byte(keys), 0o600))

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var err error
			if args := []string{"-c", file}; kind == "server" {
				err = RunHost(ctx, args)
			} else {
				err = Run(ctx, kind, vfs.OS{}, clock.Real{}, args)
			}
			check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "is not mounted at "+disk), true)
			check.Equal(t, "files in the mount point", len(check.Must(os.ReadDir(disk))), 0)
		})
	}
}
