package replica

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/castor-mq/castor/internal/format"
)

// levelShift is the place of the replica's highest level in the flags of a hello.
const levelShift = 2

// negotiate completes a welcome for a master whose log is at the given level. It refuses a replica
// that is too old, or cannot read that log.
func (w *welcome) negotiate(h *hello, level format.Level) {
	err := h.MaxLevel.CheckPeer(fmt.Sprint("replica ", h.ID))
	if err == nil {
		w.Levels = format.Range{Min: level, Max: format.Current}
	}
	if err == nil && h.MaxLevel < level {
		err = fmt.Errorf("the log is at format level %d and replica %d supports only level %d: upgrade it",
			level, h.ID, h.MaxLevel)
	}
	if err != nil && w.Verdict != refused {
		w.Verdict = refused
		w.Reason = err.Error()
	}
}

// adoptLevel refuses a master that is too old, and otherwise records the level of its log before any
// of that is copied. A replica whose log is not accepted takes the level only when it fetches a
// snapshot. Otherwise a master that was emptied, and so is at the current level, would finish its
// slaves' upgrade.
func (n *Node) adoptLevel(w *welcome) error {
	if w.Verdict == refused {
		return nil
	}
	if err := w.Levels.Max.CheckPeer("the master"); err != nil || w.Verdict != begin {
		return err
	}
	return n.store.RaiseLevel(w.Levels.Min)
}

// RaiseLevel raises the format level of the log, unless a connected slave could not read it. The
// slaves record the level in their stores too.
func (m *FixedMaster) RaiseLevel(level format.Level) error {
	if level <= m.store.Level() {
		return nil
	}
	for _, s := range *m.sources.Load() {
		if s.level < level {
			return fmt.Errorf("not every slave can read level %d: upgrade or stop the slave at %s", level, s.addr)
		}
	}
	if err := m.store.RaiseLevel(level); err != nil {
		return err
	}
	for _, s := range *m.sources.Load() {
		if !s.announce(level) {
			s.close() // The next handshake states the level.
		}
	}
	return nil
}

func encodeLevel(level format.Level) []byte {
	frame := []byte{0, 0, 0, 2 + crc32.Size, kindLevel, byte(level)}
	return binary.BigEndian.AppendUint32(frame, crc32.Checksum(frame[4:], castagnoli))
}

// announce sends a new level ahead of the rest of the log. It reports false if the slave has not
// begun to receive, or is far behind.
func (s *source) announce(level format.Level) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.feed == nil || s.progress.Load() != nil {
		return false
	}
	s.handOver(append(s.rest, encodeLevel(level)...))
	return true
}

// takeLevel records the level that a frame announces.
func (n *Node) takeLevel(frame []byte) error {
	if len(frame) < 2 || !bytes.Equal(frame, encodeLevel(format.Level(frame[1]))[4:]) {
		return errFrame
	}
	level := format.Level(frame[1])
	if err := level.Check(); err != nil {
		return err
	}
	return n.store.RaiseLevel(level)
}
