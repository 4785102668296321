package compact

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"strconv"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// CheckJava implements store.JavaChecker.
func (*JavaConverter) CheckJava(fsys vfs.FS, root string, metadata []state.Change, logStart int64) (failures error) {
	for _, c := range metadata {
		if logStart > 0 && c.Kind == state.KindTopicPut && rocketmq.IsCompacted(c.TopicConfig.Attributes) {
			failures = errors.Join(failures, checkJavaTopic(fsys, root, c.Topic, logStart))
		}
	}
	return failures
}

func checkJavaTopic(fsys vfs.FS, root, name string, logStart int64) error {
	dir := filepath.Join(root, javaDir, javaLogDir, name)
	folders, failures := fsys.ReadDir(dir)
	if errors.Is(failures, fs.ErrNotExist) {
		failures = nil
	}
	failures = errors.Join(failures, checkSurvivors(fsys, root, name, logStart, dir))
	for _, folder := range folders {
		id, err := strconv.ParseUint(folder.Name(), 10, 31)
		if err != nil || !folder.IsDir() {
			continue
		}
		logFrom := firstInLog(fsys, filepath.Join(root, "consumequeue", name, folder.Name()), logStart)
		err = eachSegment(fsys, filepath.Join(dir, folder.Name()), func(path string, data []byte) error {
			if _, err := scanSegment(data, name, int32(id), logFrom); err != nil {
				return damagedSegment(path, err)
			}
			return nil
		})
		failures = errors.Join(failures, err)
	}
	return failures
}

// checkSurvivors fails if messages of a queue have left the log, although it has no file for their
// survivors. Java creates one with the queue's first message (CompactionStore).
func checkSurvivors(fsys vfs.FS, root, name string, logStart int64, topicDir string) error {
	dir := filepath.Join(root, "consumequeue", name)
	queues, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, q := range queues {
		path := filepath.Join(dir, q.Name())
		survivors := filepath.Join(topicDir, q.Name())
		if hasFiles(fsys, path) && !hasFiles(fsys, survivors) && firstInLog(fsys, path, logStart) > 0 {
			return fmt.Errorf("the folder %s is missing or empty, which alone has older messages of the compacted "+
				"topic %s; restore it, or set %s=true to go on without them", survivors, name, unsupported.OverrideKey)
		}
	}
	return err
}

func hasFiles(fsys vfs.FS, dir string) bool {
	files, _ := fsys.ReadDir(dir)
	return len(files) > 0
}

// firstInLog returns the first offset of the consume queue in dir whose message the log still has. It
// is math.MaxInt64 if none is known, so that any damage counts.
func firstInLog(fsys vfs.FS, dir string, logStart int64) int64 {
	first := int64(math.MaxInt64)
	_ = eachSegment(fsys, dir, func(path string, data []byte) error {
		base, err := strconv.ParseInt(filepath.Base(path), 10, 64)
		for at := 0; err == nil && at+queue.UnitSize <= len(data); at += queue.UnitSize {
			if int64(binary.BigEndian.Uint64(data[at:])) >= logStart {
				first = min(first, (base+int64(at))/queue.UnitSize)
				break
			}
		}
		return nil
	})
	return first
}
