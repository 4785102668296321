package replica

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/castor-mq/castor/internal/format"
)

// A broker of level 1 ignores unknown flags but rejects trailing bytes. A hello therefore carries the
// replica's highest level in the upper bits of its flags, and the master appends its own range of
// levels to the welcome only if those bits are set.
const levelShift = 2

// negotiate completes a welcome for a master whose log is at the given level. It refuses a replica
// that cannot read that log.
func (w *welcome) negotiate(h *hello, level format.Level) {
	if h.MaxLevel >= format.Level2 {
		w.Levels = format.Range{Min: level, Max: format.Current}
	}
	if supported := max(h.MaxLevel, format.Level1); supported < level && w.Verdict != refused {
		w.Verdict = refused
		w.Reason = fmt.Sprintf("the log is at format level %d and replica %d supports only level %d: upgrade it",
			level, h.ID, supported)
	}
}

// adoptLevel records the level of the master's log before any of it is copied. A replica whose log
// is not accepted takes a level above format.Automatic only when it fetches a snapshot. Otherwise a
// master that was emptied, and so is at the current level, would finish its slaves' upgrade.
func (n *Node) adoptLevel(w *welcome) error {
	needsSnapshot := w.Verdict != begin && w.Levels.Min > format.Automatic
	if w.Verdict == refused || needsSnapshot {
		return nil
	}
	return n.store.RaiseLevel(w.Levels.Min)
}

// RaiseLevel raises the format level of the log, unless a connected slave could not read it. The
// slaves record the level in their stores too. Every slave is at level 2 from its start.
func (m *FixedMaster) RaiseLevel(level format.Level) error {
	if level <= max(m.store.Level(), format.Level2) {
		return m.store.RaiseLevel(level)
	}
	for _, s := range *m.sources.Load() {
		if s.level < level {
			return fmt.Errorf("%w: not every slave can read level %d: upgrade or stop the slave at %s",
				format.ErrTooLow, level, s.addr)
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

// announce sends a new level ahead of the rest of the log. It reports false if the slave is of an
// earlier release, has not begun to receive, or is far behind.
func (s *source) announce(level format.Level) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.feed == nil || s.level < format.Level4 || s.progress.Load() != nil {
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
