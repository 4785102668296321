package layout

import (
	"fmt"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func newDir(t *testing.T) *Dir {
	d := &Dir{Root: "/a/store", FS: vfs.NewMem(clock.Real{}), Logger: zap.NewNop()}
	check.NoError(t, vfs.MakeDir(d.FS, d.Root))
	return d
}

func TestRaisedLevelSurvivesAPowerLoss(t *testing.T) {
	d := newDir(t)
	check.NoError(t, d.RaiseLevel(format.Level2))
	after := Dir{Root: d.Root, FS: d.FS.(*vfs.Mem).CrashClone(nil, vfs.CrashDrop)}
	check.NoError(t, after.LoadLevel(0))
	check.Equal(t, "level", after.Level(), format.Level2)
}

// The checkpoint takes its copy of a raised level only with its next write.
func TestDamagedLevelIsRestoredFromAnyCopy(t *testing.T) {
	d := newDir(t)
	check.NoError(t, d.FS.WriteFileAtomic(d.Path(levelFile), []byte{0, 0}))
	check.Equal(t, "refused without a copy", d.LoadLevel(0) != nil, true)
	check.NoError(t, d.LoadLevel(format.Level1))
	check.NoError(t, d.RestoreLevel())
	check.NoError(t, d.LoadLevel(0))
}

func TestMarksTellWhoUsedTheStoreLast(t *testing.T) {
	for _, c := range []struct {
		files map[string]string
		java  bool
	}{
		{nil, false},
		{map[string]string{AbortFile: AbortOwn}, false},
		{map[string]string{AbortFile: "4711"}, true},
		{map[string]string{AbortFile: AbortOwn, AbortBackup: ""}, true},
		{map[string]string{JavaCheckpointFile: ""}, true},
		{map[string]string{JavaCheckpointFile: "", CheckpointFile: ""}, false},
	} {
		d := newDir(t)
		for name, content := range c.files {
			check.NoError(t, d.FS.WriteFileAtomic(d.Path(name), []byte(content)))
		}
		check.Equal(t, fmt.Sprint(c.files), d.LastUsedByJava(), c.java)
	}
}

func TestDamagedAbortFileIsNotTakenForJavas(t *testing.T) {
	for text, java := range map[string]bool{"": false, "cas": false, "castgr": false, "4711": true, "4711\n": true} {
		d := newDir(t)
		check.NoError(t, d.FS.WriteFileAtomic(d.Path(AbortFile), []byte(text)))
		check.NoError(t, d.RestoreAbort())
		check.Equal(t, text, d.HasJavaAbort(), java)
	}
}
