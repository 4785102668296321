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
	"strconv"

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
	// Replaced has the former Written while the broker rewrites the file, which a crash may leave as it was.
	Replaced values `json:"replaced,omitempty"`
	// Edits has the values that were found changed at a start, and that the group has not logged yet.
	Edits values `json:"edits,omitempty"`
	// Rows has the newest known rows, which the group had at the log offset Offset.
	Rows   values `json:"rows,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// next returns the memory of a start with the given file.
func (m memory) next(file values) memory {
	m.Written = m.Written.with(m.Replaced.without(m.Replaced.unlike(file).has))
	edited := file.only(m.File.has).unlike(m.File).unlike(m.Written)
	unlogged := m.Edits.without(m.Edits.unlike(file).has)
	written := m.Written.without(m.Written.unlike(file).has)
	return memory{
		File: file.with(m.File.only(written.has)), Written: written, Edits: unlogged.with(edited),
		Rows: m.Rows, Offset: m.Offset,
	}
}

// restoredEdits returns the values of a file that outrank the rows of a restored store. One is a longer
// retention, without which the messages of an old backup would expire at once. The others are the
// protection of a single broker, which has no other replica that could be right about that.
func restoredEdits(file, rows values, single bool) values {
	return file.only(rows.has).unlike(rows).only(func(key string) bool {
		own, _ := strconv.Atoi(file[key])
		logged, _ := strconv.Atoi(rows[key])
		return key == "fileReservedTime" && own > logged || single && isProtection(key)
	})
}

// learn notes the rows of an offset.
func (m *memory) learn(rows values, offset int64) {
	if !maps.Equal(rows, m.Rows) {
		m.Rows, m.Offset = rows, offset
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
