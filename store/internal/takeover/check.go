package takeover

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

// Check returns an error if a take-over of the store in dir would hide data. It only reads.
// Segments that ended before expiredMs may have been deleted by their age. services checks the
// files of the services. A store that Castor was the last to use always passes.
func Check(
	dir *layout.Dir, stateFile string, logDirs []string, expiredMs int64,
	services func(metadata []state.Change, logStart int64) error,
) error {
	_, noState := vfs.OS{}.Stat(stateFile)
	opened := dir.HasFile(layout.CheckpointFile) || dir.HasFile("config", importNotice) || noState == nil
	if opened && !dir.HasJavaAbort() {
		return nil
	}
	changes, _, importErr := state.ImportJava(dir.Path("config"), dir.FS)
	var losses unsupported.Losses
	filesErr := losses.AddFiles(dir.FS, dir.Root)
	err := errors.Join(losses.Refusal(), importErr, filesErr)
	var start int64
	_, paths := layout.CommonFileSize(dir.FS, logDirs...)
	if len(paths) > 0 {
		start, _ = strconv.ParseInt(filepath.Base(paths[0]), 10, 64)
	}
	if start > 0 { // Otherwise the log has the end of every queue.
		err = errors.Join(err, checkBatchQueues(dir.FS, dir.Root), checkLogDirs(dir.FS, logDirs, paths[0], expiredMs))
	}
	if err := errors.Join(err, services(changes, start)); err != nil {
		return fmt.Errorf("cannot take over the store %s: %w", dir.Root, err)
	}
	return nil
}

// WarnOfLosses names what a take-over has left behind, for as long as it is in the store.
func (m *Migration) WarnOfLosses() {
	var losses unsupported.Losses
	if err := losses.AddFiles(m.FS, m.Root); len(losses.Lines()) > 0 {
		m.Logger.Warn("the store holds data of features that Castor lacks; this broker does not use that data",
			zap.Strings("losses", losses.Lines()),
			zap.Error(err))
	}
}

// CheckOutboxes refuses an export while messages of a static topic wait to be passed to another
// group, which a Java broker would never do. They lie in queues beyond the mapped ones.
func (m *Migration) CheckOutboxes() error {
	for _, q := range m.Queues.All() {
		_, static := m.State.QueueMapping(q.Topic)
		carried, _ := m.State.Carried(q.Topic, q.ID)
		if static && q.ID >= rocketmq.MaxStaticQueues && max(carried, q.Min()) < q.Max() {
			return fmt.Errorf("the static topic %s has unforwarded messages for queue %d; run this broker until "+
				"consumerProgress shows none in queue %d", q.Topic, q.ID-rocketmq.MaxStaticQueues, q.ID)
		}
	}
	return nil
}
