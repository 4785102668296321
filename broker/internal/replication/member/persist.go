package member

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"

	"go.uber.org/zap"
)

// persist writes the facts that must survive a restart. It has its own goroutine so that a slow
// disk delays neither heartbeats nor the news that another replica is master.
func (m *Member) persist(ctx context.Context) error {
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.unsaved:
		}
		err := errors.Join(m.saveLevel(), m.saveRole(), m.store.save(), m.saveControllers())
		if err != nil && !failing {
			m.log.Warn("cannot save the group's role, format level or controllers; retrying", zap.Error(err))
		}
		if failing = err != nil; failing {
			m.rest(ctx, retryPause, m.unsaved)
			m.unsaved.Send()
		}
	}
}

// cacheFile is a JSON file beside brokerIdentity whose loss costs only availability.
type cacheFile struct {
	path    string
	content string // As last read or written.
}

// loadCache reports whether the file exists and was decoded into v.
func (m *Member) loadCache(f *cacheFile, v any) bool {
	text, err := m.files.fs.ReadFile(f.path)
	if err == nil {
		f.content = string(text)
		err = json.Unmarshal(text, v)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Warn("ignoring an unreadable file with the last known role or controllers",
			zap.String("file", f.path), zap.Error(err))
	}
	return err == nil
}

// saveCache writes v unless the file holds it already.
func (m *Member) saveCache(f *cacheFile, v any) error {
	text, err := json.Marshal(v)
	if err != nil || string(text) == f.content {
		return err
	}
	f.content = ""
	if err := m.files.fs.WriteFileAtomic(f.path, text); err != nil {
		return err
	}
	f.content = string(text)
	return nil
}
