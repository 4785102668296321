// Package record keeps the facts of package identity in files, each of which is a JSON object with a checksum.
package record

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// retryPeriod is the time after which a failed write is repeated.
const retryPeriod = 5 * time.Second

// Load reads a file. It returns the zero value if the file is missing, and with any error.
func Load[T any](fsys vfs.FS, path string) (T, error) {
	var value, zero T
	text, err := fsys.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return zero, nil
	}
	if err == nil {
		err = errors.Join(codec.CheckJSON(text), json.Unmarshal(text, &value))
	}
	if err != nil {
		return zero, fmt.Errorf("read %s: %w", path, err)
	}
	return value, nil
}

// Save replaces a file durably.
func Save(fsys vfs.FS, path string, value any) error {
	text, err := json.Marshal(value)
	if err == nil {
		err = fsys.MkdirAll(filepath.Dir(path))
	}
	if err != nil {
		return err
	}
	return fsys.WriteFileAtomic(path, codec.SealJSON(text))
}

// Writer keeps a file up to date, so that those who change its content never wait for the disk.
type Writer struct {
	clock clock.Clock
	log   *zap.Logger
	save  func() error
	wake  lifecycle.Signal
	dirty lifecycle.Signal // It is full while the file lacks a change.
	mu    longlock.Mutex   // It orders the writes.
}

// NewWriter returns a Writer that stores what content returns.
func NewWriter(fsys vfs.FS, path string, clk clock.Clock, log *zap.Logger, content func() any) *Writer {
	return newWriter(clk, log, func() error { return Save(fsys, path, content()) })
}

func newWriter(clk clock.Clock, log *zap.Logger, save func() error) *Writer {
	return &Writer{clock: clk, log: log, save: save, wake: lifecycle.NewSignal(), dirty: lifecycle.NewSignal()}
}

// Changed has the file written soon.
func (w *Writer) Changed() {
	w.dirty.Send()
	w.wake.Send()
}

// Flush returns when the file has all changes. If it fails, Run repeats the write.
func (w *Writer) Flush() (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-w.dirty:
		if err = w.save(); err != nil {
			w.dirty.Send()
		}
	default:
	}
	return err
}

// Run writes the changes until ctx ends.
func (w *Writer) Run(ctx context.Context) error {
	var retry <-chan time.Time
	for ended := false; !ended; {
		select {
		case <-ctx.Done():
			ended = true
		case <-w.wake:
		case <-retry:
		}
		err := w.Flush()
		if err != nil && retry == nil {
			w.log.Warn("cannot store what this server knows of other histories, so a restart would forget it",
				zap.Error(err))
		}
		if retry = nil; err != nil {
			retry = w.clock.NewTimer(retryPeriod).C
		}
	}
	return nil
}
