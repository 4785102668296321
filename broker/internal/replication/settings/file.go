package settings

import (
	"errors"
	"io/fs"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/confmark"
)

// file is the configuration with which a replica starts.
type file struct {
	// values has all keys of the group, from the environment, the command line, the file or the
	// defaults.
	values values
	// lines has the keys that the text of the file names.
	lines values
	// explicit has the values that the text names, or that differ from the defaults.
	explicit values
	// marks says, by key, which value a broker has written into the file.
	marks map[string]confmark.Mark
}

func fileOf(all values, text []byte) file {
	rest, marks := confmark.Cut(text)
	lines := parse(rest)
	notDefault := all.differingFrom(valuesOf(conf.Default[conf.Broker]()))
	return file{values: all, lines: lines, explicit: notDefault.with(all.only(lines.has)), marks: marks}
}

// marked returns the lines that a broker has written, and that nobody has changed since.
func (f file) marked() values {
	return f.lines.only(func(key string) bool {
		mark, ok := f.marks[key]
		return ok && mark.Fits(f.lines[key])
	})
}

// newerThan returns the values of this start that a broker wrote when its log was longer than
// offset. A store that ends at offset lacks the commands that set them.
func (f file) newerThan(offset int64) values {
	return f.marked().sameIn(f.values).only(func(key string) bool { return f.marks[key].Offset > offset })
}

// markingFS adds marks to the text that conf.EditFile reads, so that one write stores them with their values.
type markingFS struct {
	vfs.FS
	written values
	offset  int64
}

func (m markingFS) ReadFile(path string) ([]byte, error) {
	text, err := textfile.ReadWith(m.FS.ReadFile, path)
	return confmark.Mend(text, m.written, m.offset), err
}

// writeLocked puts values and their marks into the configuration file, if there is one.
func (s *Service) writeLocked(written values) {
	path := s.deps.Config().BrokerConfigPath
	if _, err := s.deps.FS.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err := conf.EditFile(markingFS{s.deps.FS, written, s.position()}, path, written); err != nil {
		s.log.Info("changed settings cannot be written into this replica's configuration file, which keeps "+
			"its former lines", zap.Error(err))
		return
	}
	s.local.Written = s.local.Written.with(written)
	s.local.Marked = s.local.Marked.with(written)
	_ = s.refreshLocked() // Run repeats it after a failure.
}

// copyToFile writes the values that an operator has sent to this replica into its file, if it can.
func (s *Service) copyToFile(rows values) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text, _ := textfile.ReadWith(s.deps.FS.ReadFile, s.deps.Config().BrokerConfigPath) // A broker needs no file.
	if changed := rows.differingFrom(s.local.File.with(parse(text))); len(changed) > 0 {
		s.writeLocked(changed)
	}
}

// mendMarksLocked marks the values that release 0.4.0 has written. It also removes the marks of
// edited lines, because a later edit could make such a mark fit again. Those marks are the evidence
// of the edits, so they stay unless castor.settings is saved.
func (s *Service) mendMarksLocked() {
	unmarked := s.local.Written.without(s.local.Marked.has).sameIn(s.file.lines)
	allMarksFit := len(s.file.marked()) == len(s.file.marks)
	needsMending := len(unmarked) > 0 || !allMarksFit
	if needsMending && !s.saveFailed {
		s.writeLocked(unmarked)
	}
}
