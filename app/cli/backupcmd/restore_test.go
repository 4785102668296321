package backupcmd

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

func TestARestoredGroupKeepsTheStrongerPromises(t *testing.T) {
	const segment = "8388608"
	old := testcluster.Start(t, testcluster.Options{})
	old.AddBroker(testcluster.Keys{
		"brokerName": "a", "flushDiskType": "ASYNC_FLUSH", "fileReservedTime": "720",
		"mappedFileSizeCommitLog": segment,
	})
	old.AwaitRoute("a")
	dir := t.TempDir()
	file, backup, root := filepath.Join(dir, "broker.conf"), filepath.Join(dir, "backup"), filepath.Join(dir, "store")
	check.NoError(t, Backup(t.Context(), []string{"-n", old.Names, "-g", "a", "-o", backup}, io.Discard, io.Discard))

	keys := testcluster.Keys{
		"brokerName": "a", "flushDiskType": "SYNC_FLUSH", "fileReservedTime": "100",
		"mappedFileSizeCommitLog": segment, "storePathRootDir": root,
	}
	var text []byte
	for key, value := range keys {
		text = conf.AppendProperty(text, key, value)
	}
	check.NoError(t, os.WriteFile(file, text, 0o600))
	var notes strings.Builder
	check.NoError(t, Restore(t.Context(), []string{"-c", file, "-i", backup}, nil, io.Discard, &notes))
	for _, want := range []string{`flushDiskType: "ASYNC_FLUSH" -> "SYNC_FLUSH"`, `fileReservedTime is "720"`} {
		if !strings.Contains(notes.String(), want) {
			t.Errorf("no %q in:\n%s", want, &notes)
		}
	}

	next := testcluster.Start(t, testcluster.Options{})
	addr := next.AddBroker(keys).Addr
	next.AwaitRoute("a")
	settings := "\n" + string(next.OK(addr, code.GetBrokerConfig, nil, nil).Body)
	for _, want := range []string{"flushDiskType=SYNC_FLUSH", "fileReservedTime=720"} {
		check.Equal(t, want, strings.Contains(settings, "\n"+want+"\n"), true)
	}
}
