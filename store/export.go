package store

import (
	"errors"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/state"
)

// JavaOffsets is implemented by a JavaConverter that keeps consumer offsets outside the state.
type JavaOffsets interface {
	// JavaOffsets returns the offsets that an export must add.
	JavaOffsets() []state.QueueOffset
}

// Export writes the metadata of a store that no broker has open as a Java broker's config/*.json.
func Export(cfg Config, fsys vfs.FS, log *zap.Logger, dir string) error {
	cfg, err := existingLayout(cfg, fsys)
	if err != nil {
		return err
	}
	log.Info("opening the store for the export", zap.String("root", cfg.Root))
	s, err := open(cfg, fsys, clock.Real{}, log, !indexMatches(cfg, fsys))
	if err != nil {
		return err
	}
	if err := s.Queues.CorrectMin(s.MinPhyOffset()); err != nil { // The start may have left that to Run.
		return errors.Join(err, s.Close())
	}
	log.Info("exporting metadata", zap.Int("topics", len(s.State.Topics())), zap.Int("groups", len(s.State.Groups())))
	if s.MinPhyOffset() < s.Log.Min() {
		log.Warn("a Java broker cannot read the messages that are only in cold storage",
			zap.Int64("below", s.Log.Min()))
	}
	if hidden := s.State.HiddenTopics(); len(hidden) > 0 {
		log.Warn("after this export, a Java broker shows the expired and emptied messages of these topics again: "+
			"Castor only hides messages that passed their topic's retention or that an operator cleared",
			zap.Strings("topics", hidden))
	}
	for _, t := range s.State.Topics() {
		if rocketmq.IsProtected(t.Attributes) {
			log.Warn("after this export, a Java broker does not protect this topic against deletion, as Castor did",
				zap.String("topic", t.TopicName))
		}
	}
	if s.tracked.Suspended.Load() {
		return errors.Join(errors.New("the store is damaged: first start this replica while the other replicas run, "+
			"so that they repair it"), s.Close())
	}
	batch := s.java.BatchEnds()
	if err = errors.Join(s.java.CheckOutboxes(), fsys.MkdirAll(dir)); err == nil {
		err = s.exportServices(dir)
	}
	if err == nil {
		err = s.exportMetadata(dir)
	}
	if err = errors.Join(err, s.Close()); err != nil || len(batch) == 0 {
		return err
	}
	return s.java.LeaveToJava(batch)
}

// exportServices runs the converters. On a replica they can make the log differ from the master's,
// so its tail is marked as suspect: if the replica rejoins, it is compared and replaced.
func (s *Store) exportServices(dir string) error {
	if !s.cfg.Replicated || len(s.cfg.Converters) == 0 {
		return s.runExports(dir)
	}
	confirmed := s.Confirmed()
	sound, suspect := s.Sound()
	markDubious := func(c *checkpoint.Record) {
		c.Dubious = true
		c.Sound = min(sound, confirmed)
	}
	if err := errors.Join(s.derived.Amend(markDubious), s.dir.MarkExported()); err != nil {
		return err
	}
	// A Java broker serves the whole log, including records that were never confirmed.
	s.Log.SetMode(commitlog.TakesOwn, nil)
	s.gate = s.alone
	if err := s.confirmAppended(); err != nil {
		return err
	}
	s.Queues.Recount()
	err := s.runExports(dir)
	if !suspect && s.Log.Appended() == confirmed {
		err = errors.Join(err, s.SetSound())
	}
	return err
}

// runExports runs every converter, so that one attempt reports all obstacles.
func (s *Store) runExports(dir string) (err error) {
	for _, c := range s.cfg.Converters {
		err = errors.Join(err, c.ExportJava(s, dir), s.confirmAppended())
	}
	return err
}

func (s *Store) exportMetadata(dir string) error {
	var more []state.QueueOffset
	for _, c := range s.cfg.Converters {
		if holder, ok := c.(JavaOffsets); ok {
			more = append(more, holder.JavaOffsets()...)
		}
	}
	return state.ExportJavaWith(s.State, more, dir, s.dir.FS)
}
