// Package serverlog writes a server's log to standard output and to rotating files.
package serverlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/sys/unix"
	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
)

const (
	fileMiB      = 100
	rotatedFiles = 10
)

// Log is the log of a process.
type Log struct {
	*zap.Logger
	json    bool
	prefix  string // Of the lines of Announce.
	console io.Writer
	files   fileSet
	toFile  zapcore.Core
}

// New returns a log that writes entries of at least the given level to console.
func New(console io.Writer, level string, json bool) (*Log, error) {
	minimum, err := zapcore.ParseLevel(level)
	if err != nil {
		return nil, err
	}
	format := zap.NewProductionEncoderConfig()
	format.EncodeTime = zapcore.TimeEncoderOfLayout("2006-01-02 15:04:05.000")
	encoder := zapcore.NewConsoleEncoder(format)
	if json {
		encoder = zapcore.NewJSONEncoder(format)
	}
	// The encoders escape only the control characters of ASCII in the fields, which may hold a client's text.
	output := zapcore.Lock(zapcore.AddSync(printable.Writer{W: console}))
	l := &Log{json: json, prefix: InfoPrefix(console), console: output}
	consoleEncoder := encoder
	if isJournal(console) {
		if !json { // Programs read JSON, so it keeps its time.
			format.TimeKey = zapcore.OmitKey
			consoleEncoder = zapcore.NewConsoleEncoder(format)
		}
		consoleEncoder = journalEncoder{consoleEncoder}
	}
	files := printable.Writer{W: io.MultiWriter(&diagnostics.Log, &l.files)}
	l.toFile = zapcore.NewCore(encoder, zapcore.AddSync(files), minimum)
	core := zapcore.NewTee(zapcore.NewCore(consoleEncoder, output, minimum), l.toFile)
	// Sampling by message keeps a misbehaving peer from filling the disk.
	core = zapcore.NewSamplerWithOptions(core, time.Second, 100, 1000)
	l.Logger = zap.New(auditCore{core}, zap.WithCaller(json), zap.ErrorOutput(zapcore.AddSync(io.Discard)))
	return l, nil
}

// Announce writes a line that scripts wait for, at any log level. On the console it has no prefix,
// unless the log is JSON.
func (l *Log) Announce(line string) {
	core := l.Core()
	if !l.json {
		core = l.toFile
		defer func() { _, _ = fmt.Fprintln(l.console, l.prefix+line) }()
	}
	_ = core.Write(zapcore.Entry{Time: time.Now(), Message: line}, nil)
}

// RecordFailure writes the error that ends the process to the file only.
func (l *Log) RecordFailure(err error) { zap.New(l.toFile).Error("the server failed", zap.Error(err)) }

// OpenFile adds NAME.log in dir. Two processes cannot rotate one file, so further servers of the
// same name get NAME.2.log and so on.
func (l *Log) OpenFile(dir, name string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	err := l.files.add(dir, name+".log")
	for n := 2; errors.Is(err, unix.EWOULDBLOCK); n++ {
		err = l.files.add(dir, fmt.Sprintf("%s.%d.log", name, n))
	}
	return err
}

// Close closes the files.
func (l *Log) Close() {
	l.files.mu.Lock()
	defer l.files.mu.Unlock()
	for _, r := range l.files.open {
		_, _ = r.out.Close(), r.lock.Close()
	}
	l.files.open = nil
}

// fileSet writes each line to all of its files.
type fileSet struct {
	mu   sync.Mutex
	open []*rotatingFile
}

type rotatingFile struct {
	out     *lumberjack.Logger
	lock    *os.File
	failing bool
}

func (s *fileSet) add(dir, name string) error {
	lock, err := os.OpenFile(filepath.Join(dir, "."+name+".lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return errors.Join(err, lock.Close())
	}
	// Rotation keeps the mode of an existing file. Log shippers need to read it.
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) == 0 {
		keepEarlierLog(f.Name())
	}
	out := &lumberjack.Logger{Filename: f.Name(), MaxSize: fileMiB, MaxBackups: rotatedFiles, Compress: true}
	s.open = append(s.open, &rotatingFile{out: out, lock: lock})
	return f.Close()
}

// keepEarlierLog puts the end of a log file before the lines of this process, since it tells why
// the previous process ended.
func keepEarlierLog(path string) {
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	const keptBytes = diagnostics.MaxLogBytes / 4
	_, err = f.Seek(-keptBytes, io.SeekEnd) // It fails for a shorter file.
	text, _ := io.ReadAll(io.LimitReader(f, keptBytes))
	if err == nil {
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	_, _ = diagnostics.Log.Write(text)
}

// Write reports only the first of a file's series of failures.
func (s *fileSet) Write(line []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.open {
		_, writeErr := r.out.Write(line)
		if writeErr != nil && !r.failing {
			fmt.Fprintln(os.Stderr, "castor: cannot write the log file:", writeErr)
		}
		r.failing = writeErr != nil
		err = errors.Join(err, writeErr)
	}
	return len(line), err
}
