package takeover

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/state"
)

// begun returns a take-over after Begin. The Java broker has the topic T and an LMQ.
func begun(t *testing.T, follower bool) *Migration {
	m := &Migration{Files: parttest.New(t), Follower: follower}
	check.NoError(t, errors.Join(
		m.FS.MkdirAll(m.Path("config")),
		m.FS.WriteFileAtomic(m.Path("config", "topics.json"), []byte(`{"topicConfigTable":{"T":{"topicName":"T"}}}`)),
		m.FS.WriteFileAtomic(m.Path(layout.AbortBackup), nil),
		m.Queues.Preset("%LMQ%a", 0, 7, units.Unknown),
	))
	check.Equal(t, "metadata is found", check.Must(m.Begin(true)), true)
	return m
}

func TestOnlyDeletedTopicsLoseTheirQueues(t *testing.T) {
	m := begun(t, false)
	check.Equal(t, "T is kept", m.Keeps("T"), true)
	check.Equal(t, "a topic that is only in the log is kept", m.Keeps("Gone"), false)
	var last state.Change
	check.NoError(t, m.Finish(func(metadata []state.Change) error {
		last = metadata[len(metadata)-1]
		return nil
	}))
	if last.Kind != state.KindDeletedBefore || last.Topic != "Gone" || !m.Keeps("New") {
		t.Errorf("the last change is %+v; a new topic is kept: %t", last, m.Keeps("New"))
	}
}

func TestInterruptedImportIsRepeatedWithTheEndsOfLMQs(t *testing.T) {
	m := begun(t, false)
	check.NoError(t, m.WriteAbort())
	check.Equal(t, "the error", m.Finish(func([]state.Change) error { return io.EOF }), io.EOF)
	check.Equal(t, "repeated after a failure", check.Must(m.Begin(false)), true)
	check.Equal(t, "end of the LMQ", check.Must(m.ReadLMQs()).Ends["%LMQ%a"], 7)
	check.NoError(t, m.Finish(func([]state.Change) error { return nil }))
	check.Equal(t, "repeated after a success", check.Must(m.Begin(false)), false)
}

func TestFollowerAppendsOnceAndOnlyAsMaster(t *testing.T) {
	m, rows := begun(t, true), 0
	count := func(metadata []state.Change) error {
		rows += len(metadata)
		return nil
	}
	check.NoError(t, m.Finish(count))
	check.Equal(t, "rows appended as a follower", rows, 0)
	check.NoError(t, errors.Join(m.Complete(count), m.Complete(count)))
	check.Equal(t, "rows appended as master", rows, 1)
}

func FuzzBatchQueueFile(f *testing.F) {
	f.Add(append(bytes.Repeat([]byte{1}, 3*batchUnitSize), make([]byte, batchUnitSize)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		path := filepath.Join(t.TempDir(), "file")
		check.NoError(t, os.WriteFile(path, data, 0o600))
		_, _, err := lastBatchUnit(vfs.OS{}, path, int64(len(data)))
		check.NoError(t, err)
	})
}
