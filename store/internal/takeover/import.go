// Package takeover takes a store over from a Java broker, and hands it back.
//
// The log is used as it is. Java keeps the rest in config/*.json and in the folders of its queues,
// which recovery rebuilds. A crash must not lose what only those folders said, nor leave half of
// the metadata imported. So a take-over has three steps:
//
//  1. Check refuses a store whose data would be hidden, before anything is changed.
//  2. Begin reads the metadata, and saves what the folders of LMQs say before it removes them.
//     Recovery then marks the checkpoint as importing, and replays the log.
//  3. Finish appends the metadata and saves the store. Only then does it clear that mark and remove
//     Java's abort file. A start that finds either of them repeats the import.
//
// A follower of a Java master must not append. It defers the last step until it becomes master.
package takeover

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

// Migration moves the derived files of one store between Java's form and Castor's.
type Migration struct {
	*derived.Files
	// These are the settings of the same names in store.Config.
	Follower, DespiteLosses bool

	// pending is empty except between Begin and Finish, when the store does not run yet.
	pending javaImport
}

// ImportFunc appends metadata and the state of the services, and waits until they are dispatched.
type ImportFunc func(metadata []state.Change) error

// javaImport is the metadata of a Java broker whose store is being taken over.
type javaImport struct {
	changes []state.Change
	topics  map[string]bool // the topics that were not deleted; nil if that is unknown
	dropped map[string]bool // topics that are in the log only

	configured map[string]bool // the topics of changes
}

// Begin reports whether there is metadata to import, and removes the queues of LMQs. fresh says
// that the store has no checkpoint.
func (m *Migration) Begin(fresh bool) (found bool, err error) {
	abort, err := m.ReadFile(layout.AbortFile)
	crashed := !errors.Is(err, fs.ErrNotExist)
	found, err = m.readMetadata(fresh, m.Checkpoint.Last.Importing)
	// An interrupted take-over has noted the LMQs already, and may have removed their folders.
	alreadyNoted := func() bool { return m.HasFile(javaLMQsFile) && string(abort) == layout.AbortOwn }
	if err == nil && found && !alreadyNoted() {
		err = m.noteJavaLMQs(crashed)
	}
	if err != nil {
		return false, err
	}
	for _, q := range m.lmqFolders() {
		m.Queues.Remove(q.Topic, 0)
	}
	return found, nil
}

// javaRan tells whether a Java broker was the last to use the store. What it has changed is in
// config/*.json.
func (m *Migration) javaRan() (bool, error) {
	if err := m.StatFile(layout.AbortBackup); !errors.Is(err, fs.ErrNotExist) {
		return err == nil, err
	}
	b, err := m.ReadFile(layout.AbortFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil || string(b) == layout.AbortOwn {
		return false, err
	}
	// An old Java broker makes no AbortBackup. The renamed file shows that it has run, until its
	// metadata is imported.
	return true, m.FS.Rename(m.Path(layout.AbortFile), m.Path(layout.AbortBackup))
}

// readMetadata reads config/*.json of a Java broker: at the first start on its store, when it has
// used a store of ours, and again if either was interrupted. It reports whether there is anything
// to import.
func (m *Migration) readMetadata(fresh, importing bool) (bool, error) {
	ran, err := m.javaRan()
	if err != nil {
		return false, err
	}
	neverOpened := fresh && m.State.Applied() == 0
	first := importing || neverOpened
	if !first && !ran {
		m.warnOfIgnoredFiles()
		return false, nil
	}
	changes, report, err := state.ImportJava(m.Path("config"), m.FS)
	if err != nil {
		return false, fmt.Errorf("take over the metadata of the Java broker: %w", err)
	}
	im := javaImport{changes: changes, dropped: map[string]bool{}, configured: map[string]bool{}}
	found := false
	for _, f := range report.Files {
		if len(f.Notes) > 0 {
			m.Logger.Warn("the import goes on, but this file's metadata of the Java broker may be missing or out of "+
				"date; read the notes, and check that metadata afterwards",
				zap.String("file", m.Path("config", f.Name)), zap.Strings("notes", f.Notes))
		}
		if f.From == "" {
			continue
		}
		found = true
		// Java deletes a topic from the table and removes its queues. Only both together prove a
		// deletion. A backup may predate the topic, and an interrupted import alters queues.
		if first && !importing && f.From == m.Path("config", "topics.json") && len(m.Queues.All()) > 0 {
			im.topics, err = m.javaQueueTopics()
			if err != nil {
				return false, err
			}
		}
		m.Logger.Info("importing a metadata file of the Java broker",
			zap.String("file", f.From), zap.Int("rows", f.Rows))
	}
	if !found {
		return false, nil
	}
	for i := range changes {
		if changes[i].Kind == state.KindTopicPut {
			im.configured[changes[i].Topic] = true
		}
	}
	if im.topics != nil {
		maps.Copy(im.topics, im.configured)
	}
	m.pending = im
	return true, nil
}

// Keeps tells whether the records of a topic get queues. Those of a topic that was deleted are
// still in a Java broker's log, and nothing there says that they are not wanted.
func (m *Migration) Keeps(topic string) bool {
	im := &m.pending
	if im.topics == nil || im.topics[topic] || rocketmq.TopicIs(topic, rocketmq.System) {
		return true
	}
	im.dropped[topic] = true
	return false
}

// Finish imports the metadata, and notes which topics in the log are deleted ones. A topic that
// Castor made stays even if the Java broker lacks it, which may never have been told of it.
func (m *Migration) Finish(run ImportFunc) error {
	changes := m.pending.changes
	dropped := slices.Sorted(maps.Keys(m.pending.dropped))
	m.pending = javaImport{}
	for _, topic := range dropped {
		changes = append(changes, state.DeletedBefore(topic, m.Log.End()))
	}
	if err := m.importState(changes, run); err != nil {
		return err
	}
	if err := m.Save(true); err != nil {
		return err
	}
	m.warnOfUnlistedTopics()
	m.writeImportNotice()
	m.Checkpoint.Last.Importing = false
	m.Logger.Info("the metadata of a Java broker was taken over", zap.Strings("topicsOnlyInTheLog", dropped))
	if err := m.Checkpoint.Write(m.Checkpoint.Last, true); err != nil {
		return err
	}
	if err := m.RemoveFile(layout.AbortBackup); err != nil {
		return err
	}
	return m.SyncRoot()
}

// importState makes the metadata of a Java store take effect.
func (m *Migration) importState(changes []state.Change, run ImportFunc) error {
	// A consumer's offset can lie beyond the end of an empty queue, and the consumer would then skip the next
	// messages. If the log is complete, that offset is of another queue with the same name, so it goes back.
	var err error
	if m.Follower {
		m.State.ApplyUnlogged(m.Clock.NowMs(), changes...)
		err = m.Defer()
	} else {
		m.rewindOffsets(changes)
		err = run(changes)
		if err == nil {
			err = m.Cancel()
		}
	}
	if err != nil || m.Log.Min() == 0 {
		return err
	}
	// Otherwise the queue has expired, and Java kept its end where Castor cannot read it, as in RocksDB. The
	// ends of queues are not in the log, so each replica that takes over a store continues its own queues.
	// Replicas compare those ends.
	return m.ContinueQueues()
}

// rewindOffsets lowers the offsets that lie beyond the end of an empty queue, if the log is complete.
func (m *Migration) rewindOffsets(changes []state.Change) {
	if m.Log.Min() > 0 {
		return
	}
	rewound := 0
	for i, c := range changes {
		if c.Kind != state.KindOffsetPut || rocketmq.IsLMQ(c.Topic) {
			continue
		}
		if end, short := m.EndsBefore(c); short {
			changes[i].Offset = end
			rewound++
		}
	}
	if rewound > 0 {
		m.Logger.Warn("consumer offsets beyond the end of empty queues were set back, "+
			"so that consumers skip no new message",
			zap.Int("offsets", rewound))
	}
}
