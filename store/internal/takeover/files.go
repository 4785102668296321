package takeover

import (
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

// importNotice is left beside the imported files. Its modification time is that of the import.
const (
	importNotice     = "README-castor.txt"
	importNoticeText = `Castor has imported the topics, groups and offsets in this folder and no longer reads or updates
their files. Change them with mqadmin. "castor store export" brings the files up to date.
`
)

// javaQueueTopics returns the topics that have queues on disk.
func (m *Migration) javaQueueTopics() (map[string]bool, error) {
	topics := map[string]bool{}
	for _, q := range m.Queues.All() {
		topics[q.Topic] = true
	}
	batch, err := m.FS.ReadDir(m.Path(batchQueueDir))
	if layout.IgnoreMissing(err) != nil {
		return nil, err
	}
	for _, e := range batch {
		topics[e.Name()] = true
	}
	return topics, nil
}

// warnOfUnlistedTopics names the topics that have messages but no configuration after an import.
func (m *Migration) warnOfUnlistedTopics() {
	var names []string
	last := ""
	for _, q := range m.Queues.All() {
		_, listed := m.State.Topic(q.Topic)
		if !listed && q.Topic != last && q.Max() > q.Min() && !rocketmq.TopicIs(q.Topic, rocketmq.System) {
			names = append(names, q.Topic)
			last = q.Topic
		}
	}
	if len(names) > 0 {
		m.Logger.Warn("topics.json lacks topics that have messages; "+
			"create them with mqadmin updateTopic to read those messages",
			zap.Strings("topics", names))
	}
}

func (m *Migration) writeImportNotice() {
	if err := m.FS.WriteFileAtomic(m.Path("config", importNotice), []byte(importNoticeText)); err != nil {
		m.Logger.Warn("the notice that the imported files in config are no longer read could not be written",
			zap.Error(err))
	}
}

// warnOfIgnoredFiles names the Java metadata files that may have changed since the import.
func (m *Migration) warnOfIgnoredFiles() {
	notice, noNotice := m.FS.Stat(m.Path("config", importNotice))
	var paths []string
	for _, name := range state.JavaFileNames() {
		path := m.Path("config", name)
		info, err := m.FS.Stat(path)
		if err != nil {
			continue
		}
		if noNotice != nil || info.ModTime().After(notice.ModTime()) {
			paths = append(paths, path)
		}
	}
	if len(paths) > 0 {
		m.Logger.Warn("these metadata files of a Java broker are not read any more, and edits have no effect; "+
			"use mqadmin instead",
			zap.Strings("files", paths))
	}
}
