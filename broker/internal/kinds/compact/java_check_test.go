package compact

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/queue"
)

func TestTakeOverMissesTheFolderOfCompaction(t *testing.T) {
	root := t.TempDir()
	check.NoError(t, checkJavaTopic(vfs.OS{}, root, "T", 1000)) // The topic has never had a message.

	units := make([]byte, 3*queue.UnitSize)
	binary.BigEndian.PutUint64(units, 1000)
	binary.BigEndian.PutUint64(units[queue.UnitSize:], 2000)
	dir := filepath.Join(root, "consumequeue", "T", "0")
	check.NoError(t, os.MkdirAll(dir, 0o755))
	check.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%020d", 0)), units, 0o644))
	check.NoError(t, checkJavaTopic(vfs.OS{}, root, "T", 1000)) // The log has all of them.

	survivors := filepath.Join(root, javaDir, javaLogDir, "T", "0")
	for _, present := range []string{root, filepath.Dir(survivors), survivors} {
		check.NoError(t, os.MkdirAll(present, 0o755))
		for _, logStart := range []int64{2000, 3000} {
			refusal := fmt.Sprint(checkJavaTopic(vfs.OS{}, root, "T", logStart))
			check.Equal(t, refusal, strings.Contains(refusal, survivors+" is missing"), true)
		}
	}
	check.NoError(t, os.WriteFile(filepath.Join(survivors, fmt.Sprintf("%020d", 0)), make([]byte, 64), 0o644))
	check.NoError(t, checkJavaTopic(vfs.OS{}, root, "T", 3000))
}
