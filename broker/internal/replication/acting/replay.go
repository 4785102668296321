package acting

import (
	"bytes"
	"errors"
	"io/fs"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// chunkBytes is the size after which Read adds no further entry.
const chunkBytes = 1 << 20

// Read implements ha.Progress.
func (s *Service) Read(from int64) (_ []byte, err error) {
	file, err := s.FS.Open(s.Store.Dir(sideLogFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	end, err := scan(file, from, size, func(at int64, _ entryKind, _ *message.View) error {
		if at-from >= chunkBytes {
			return errEnd
		}
		return nil
	})
	if err != nil || end == from {
		return nil, err
	}
	chunk := make([]byte, end-from)
	_, err = file.ReadAt(chunk, from)
	return chunk, err
}

// Discard implements ha.Progress.
func (s *Service) Discard() error {
	s.waiting.Store(0)
	return errors.Join(s.FS.RemoveAll(s.Store.Dir(sideLogFile)), s.FS.SyncDir(s.Store.Dir()))
}

// Replayer implements ha.Progress.
func (s *Service) Replayer(term *journal.Term, late bool) func(chunk []byte) error {
	merge := s.newMerger(late)
	apply := func(_ int64, kind entryKind, v *message.View) (err error) {
		var d *message.Draft
		switch kind {
		case kindProgress:
			d, err = merge.progress(v)
		case kindWaiting:
			d = replay(v, s.Journal.StoreHost())
		}
		if d == nil {
			return err
		}
		entries, err := journal.Prepare(s.Queues, d)
		if err != nil {
			return err
		}
		return term.AppendCopies(entries)
	}
	return func(chunk []byte) error {
		end, err := scan(bytes.NewReader(chunk), 0, int64(len(chunk)), apply)
		if err == nil && end < int64(len(chunk)) {
			err = errors.New("the consumer progress that was kept outside the CommitLog has a damaged entry")
		}
		return err
	}
}

// mergeable reports whether an acting master may make changes of a kind.
func mergeable(k state.Kind) bool {
	switch k {
	case state.KindTopicPut, state.KindGroupPut, state.KindOffsetPut, state.KindResetPut, state.KindResetTake,
		state.KindLockPut, state.KindLockDelete, state.KindDelayOffsetPut, state.KindFilterPut, state.KindFilterDead,
		state.KindPopOp, state.KindPopOffset, state.KindLiteOp, state.KindOwnerPut:
		return true
	}
	return false
}

// merger fits progress to a log that may have grown since the fork, or may already hold it.
type merger struct {
	*Service
	late  bool                          // The master has served clients meanwhile, and its decisions stand.
	reset map[brokerapi.GroupQueue]bool // The queues whose offsets may go back.
}

func (s *Service) newMerger(late bool) *merger {
	return &merger{s, late, map[brokerapi.GroupQueue]bool{}}
}

// progress returns the part of a record that is still news, or nil. Operations on transactions and
// POP leases need no check, because outdated ones are void.
func (m *merger) progress(v *message.View) (_ *message.Draft, err error) {
	d := replay(v, v.StoreHost())
	if d.Topic != state.Topic {
		return d, nil
	}
	var news bool
	if awaiter, ok := m.Settlers[rocketmq.MarkOf(v).Kind].(Awaiter); ok {
		news, err = awaiter.Awaits(v)
	}
	d.Body = state.Append(nil)
	err = errors.Join(err, state.Each(v.Body(), func(c state.Change) error {
		if m.keeps(&c) {
			d.Body = state.Append(d.Body, c)
			news = true
		}
		return nil
	}))
	if err != nil || !news {
		return nil, err
	}
	return d, nil
}

func (m *merger) keeps(c *state.Change) bool {
	tables := m.Tables
	k := brokerapi.GroupQueue{Group: c.Group, Topic: c.Topic, QueueID: c.QueueID}
	switch c.Kind {
	case state.KindOffsetPut, state.KindPopOffset:
		offset, exists := tables.Offset(c.Group, c.Topic, c.QueueID)
		return !exists || c.Offset > offset || m.reset[k]
	case state.KindDelayOffsetPut:
		offset, _ := tables.DelayOffset(c.QueueID)
		return c.Offset > offset
	case state.KindPopOp:
		return true
	case state.KindTopicPut:
		_, exists := tables.Topic(c.Topic)
		return !exists || !m.late
	case state.KindGroupPut:
		_, exists := tables.Group(c.Group)
		return !exists || !m.late
	case state.KindResetPut:
		m.reset[k.Clone()] = !m.late
	}
	return mergeable(c.Kind) && !m.late
}
