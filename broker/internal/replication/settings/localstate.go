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

// localState holds the data that a replica keeps from one start to the next. It is not replicated.
// Its file, castor.settings, holds a line of JSON and a line with the CRC-32 of that. Without the
// file, a replica finds no edits, and takes the values of its group.
type localState struct {
	// restored is set if the restore of a backup has left format.RestoredSettings in the file.
	restored bool
	// File has the operator's values at the last start. A value that the broker has written over
	// one of them does not replace it here.
	File values `json:"file"`
	// Written has the values that the broker itself has written over those of File. At a later
	// start the file may have the value from File or from Written, because a container can get a
	// new copy of the original.
	Written values `json:"written,omitempty"`
	// Marked has the values whose marks were in the file at the last start, or were written since.
	Marked values `json:"marked,omitempty"`
	// Started has the values that Written had at the last start.
	Started values `json:"started,omitempty"`
	// Pending has the edits that were found at a start, and that the group has not logged yet.
	Pending edits `json:"pending,omitempty"`
	// Replaced and Edits are only read. Release 0.4.0 keeps the former Written in Replaced while it
	// rewrites the file, and its edits in Edits. That release proposes all Edits without waiting
	// for a majority, so Pending must not be stored there.
	Replaced values `json:"replaced,omitempty"`
	Edits    values `json:"edits,omitempty"`
	// Unset has those of formerDefaults that neither the file nor a command is known to have set. It is nil
	// if an earlier release has saved this state, or if there is none.
	Unset values `json:"unset"`
	// Rows has the newest known rows, which the group had at the log offset Offset.
	Rows   values `json:"rows,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// next returns the state for a start with the file f, if m is that of the previous run.
//
// Its work is to tell an operator's edits from the other reasons why the file may have changed: the
// broker has written a command into it, or a container has got a new copy of the original.
func (m localState) next(f file) localState {
	// written holds the values of this file that a broker has written. The marks say which those
	// are. Release 0.4.0 made no marks, so for its values only the previous state can tell.
	writtenEarlier := m.Written.with(m.Replaced.sameIn(f.values))
	writtenWithoutMark := writtenEarlier.without(m.Marked.has)
	written := writtenWithoutMark.with(f.marked()).sameIn(f.values)

	unset := m.nextUnset(f)
	pending := edits{}
	// A key that the last start did not know has come with a newer release, and is no edit.
	for key, value := range f.values.only(m.File.has) {
		last, wasPending := m.Pending[key]
		switch {
		case wasPending && value == last.Value: // The edit goes on.
			pending[key] = last
		case written.has(key): // The broker's own value is no edit.
		case m.Unset == nil && unset.has(key) && m.File[key] == unset[key]: // Only the default has changed.
		case wasPending && value == last.Before: // The operator has undone the edit.
		case wasPending: // The operator has replaced the edit by another.
			pending[key] = edit{Value: value, Before: last.Before}
		case m.isEdited(f, key) || m.Edits.has(key): // The edit is new, or left by release 0.4.0.
			pending[key] = edit{Value: value, Before: m.File[key]}
		}
	}

	// Where the broker has written, the operator's former value is kept, so that a new copy of the
	// original file is not taken for an edit.
	operatorValues := f.values.with(m.File.only(written.has))
	return localState{
		File: operatorValues, Written: written, Marked: f.marked(), Started: written,
		Pending: pending, Unset: unset, Rows: m.Rows, Offset: m.Offset,
	}
}

// isEdited reports whether an operator has given a key its value since the last start. The caller
// has found that no broker has written that value.
func (m localState) isEdited(f file, key string) bool {
	value := f.values[key]
	mark, hasMark := f.marks[key]
	if !hasMark {
		// The file may be a new copy of the original, which has the operator's former value. If it
		// has the value that the broker had written, but not its mark, an operator has put it
		// there.
		adoptedByOperator := m.Marked.has(key) && value == m.Marked[key]
		return value != m.File[key] || adoptedByOperator
	}
	// A new copy of the original would have no mark, so this is the file of the last run. Any other
	// value than that of the last start is an edit.
	atLastStart, wasWritten := m.Started[key]
	if !wasWritten {
		atLastStart = m.File[key]
	}
	// A line that no longer fits its mark was changed by hand, even if back to its former value.
	overwritten := m.Marked.has(key) && f.lines[key] == value && !mark.Fits(value)
	return value != atLastStart || overwritten
}

// restoredEdits returns the values of a file that outrank the rows of a restored store. A longer
// retention does, because the messages of an old backup would otherwise expire at once. So does the
// access control of a single broker, because no other replica has newer rows.
func restoredEdits(file, rows values, single bool) values {
	return file.only(rows.has).differingFrom(rows).only(func(key string) bool {
		longerRetention := key == "fileReservedTime" && isHarmless(key, rows[key], file[key])
		ownProtection := single && isProtection(key)
		return longerRetention || ownProtection
	})
}

// setRows stores the rows that the group has at a log offset. Equal rows keep their former offset,
// so that castor.settings is not written again.
func (m *localState) setRows(rows values, offset int64) {
	if !maps.Equal(rows, m.Rows) {
		m.Rows = rows
		m.Offset = offset
	}
}

func localStatePath(c *conf.Broker) string {
	return filepath.Join(c.StorePathRootDir, format.SettingsFile)
}

func withChecksum(line []byte) []byte {
	return fmt.Appendf(bytes.Clone(line), "\n%08x\n", crc32.ChecksumIEEE(line))
}

func (m localState) encode() []byte {
	line, _ := json.Marshal(m) // It holds only texts and numbers.
	return withChecksum(line)
}

func decodeLocalState(text []byte) (m localState, ok bool) {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if !bytes.Equal(text, withChecksum(line)) || json.Unmarshal(line, &m) != nil {
		return localState{}, false
	}
	return m, true
}

func readLocalState(fsys vfs.FS, path string) (localState, error) {
	text, err := fsys.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return localState{}, nil
	}
	if string(text) == format.RestoredSettings {
		return localState{restored: true}, nil
	}
	m, ok := decodeLocalState(text)
	if err == nil && !ok {
		err = fmt.Errorf("the saved settings cannot be read: %s is damaged", path)
	}
	return m, err
}

// saveLocked writes castor.settings if its content has changed. After a failure the next call tries
// again.
func (s *Service) saveLocked() error {
	text := s.local.encode()
	if bytes.Equal(text, s.saved) {
		return nil
	}
	err := s.deps.FS.WriteFileAtomic(s.localStatePath, text)
	if err == nil {
		s.saved = text
	}
	return err
}
