package settings

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path/filepath"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
)

// memory is what a replica keeps from one start to the next, in format.SettingsFile: a line of JSON and a
// line with the CRC-32 of that. Without it a replica proposes nothing, and takes the values of its group.
type memory struct {
	// restored means that the file has format.RestoredSettings instead.
	restored bool
	// File has the values that the operator had put into the file at the last start.
	File values `json:"file"`
	// Written has the values that the broker itself has written over those. The file may have
	// either at any later start, because a container can get a new copy of the original.
	Written values `json:"written,omitempty"`
	// Marked has the values whose marks were in the file at the last start, or were written since.
	Marked values `json:"marked,omitempty"`
	// Started has those of Written with which the last start began.
	Started values `json:"started,omitempty"`
	// Pending has the edits that were found at a start, and that the group has not logged yet.
	Pending edits `json:"pending,omitempty"`
	// Replaced and Edits are only read. Release 0.4.0 keeps the former Written in the first while it rewrites the
	// file, and its edits in the second. It proposes all of those at once, so it must not find Pending there.
	Replaced values `json:"replaced,omitempty"`
	Edits    values `json:"edits,omitempty"`
	// Rows has the newest known rows, which the group had at the log offset Offset.
	Rows   values `json:"rows,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// next returns the memory of a start with the given file.
func (m memory) next(f file) memory {
	unmarked := m.Written.with(m.Replaced.like(f.values)).without(m.Marked.has)
	written := unmarked.with(f.marked()).like(f.values)
	pending := edits{}
	for key, value := range f.values.only(m.File.has) {
		last, waited := m.Pending[key]
		switch {
		case waited && value == last.Value:
			pending[key] = last
		case written.has(key), waited && value == last.Before:
		case waited:
			pending[key] = edit{Value: value, Before: last.Before}
		case m.isEdited(f, key) || m.Edits.has(key):
			pending[key] = edit{Value: value, Before: m.File[key]}
		}
	}
	return memory{
		File: f.values.with(m.File.only(written.has)), Written: written, Marked: f.marked(), Started: written,
		Pending: pending, Rows: m.Rows, Offset: m.Offset,
	}
}

// isEdited reports whether an operator has given a key its value since the last start. No broker has written it.
func (m memory) isEdited(f file, key string) bool {
	value := f.values[key]
	mark, ok := f.marks[key]
	if !ok { // The file may be a new copy of the original. It may also name the value that the broker had written.
		return value != m.File[key] || m.Marked.has(key) && value == m.Marked[key]
	}
	last, started := m.Started[key]
	if !started {
		last = m.File[key]
	}
	overwritten := m.Marked.has(key) && f.lines[key] == value && !mark.Fits(value)
	return value != last || overwritten
}

// restoredEdits returns the values of a file that outrank the rows of a restored store. One is a longer
// retention, without which the messages of an old backup would expire at once. The others are the
// protection of a single broker, which has no other replica that could be right about that.
func restoredEdits(file, rows values, single bool) values {
	return file.only(rows.has).unlike(rows).only(func(key string) bool {
		return key == "fileReservedTime" && isHarmless(key, rows[key], file[key]) || single && isProtection(key)
	})
}

// learn notes the rows of an offset.
func (m *memory) learn(rows values, offset int64) {
	if !maps.Equal(rows, m.Rows) {
		m.Rows = rows
		m.Offset = offset
	}
}

func memoryPath(c *conf.Broker) string { return filepath.Join(c.StorePathRootDir, format.SettingsFile) }

func withChecksum(line []byte) []byte {
	return fmt.Appendf(bytes.Clone(line), "\n%08x\n", crc32.ChecksumIEEE(line))
}

func (m memory) encode() []byte {
	line, _ := json.Marshal(m) // It holds only texts and numbers.
	return withChecksum(line)
}

func decodeMemory(text []byte) (m memory, ok bool) {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if !bytes.Equal(text, withChecksum(line)) || json.Unmarshal(line, &m) != nil {
		return memory{}, false
	}
	return m, true
}

func readMemory(fsys vfs.FS, path string) (memory, error) {
	text, err := fsys.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return memory{}, nil
	}
	if string(text) == format.RestoredSettings {
		return memory{restored: true}, nil
	}
	m, ok := decodeMemory(text)
	if err == nil && !ok {
		err = fmt.Errorf("%s is damaged", path)
	}
	return m, err
}

// saveLocked writes the memory if it has changed. After a failure the next call tries again.
func (s *Service) saveLocked() error {
	text := s.memory.encode()
	if bytes.Equal(text, s.saved) {
		return nil
	}
	err := s.deps.FS.WriteFileAtomic(s.path, text)
	if err == nil {
		s.saved = text
	}
	return err
}
