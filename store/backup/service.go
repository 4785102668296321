package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store"
)

const (
	// maxSessions limits the backups that one broker serves at a time.
	maxSessions = 4
	// idleTimeout is how long a backup that is not being read keeps its snapshot and the log.
	idleTimeout = 5 * time.Minute
)

// lastSavedFile in the store's root keeps the time of LastSaved over a restart, in decimal Unix seconds.
const lastSavedFile = "backup.last"

var errNoSession = fmt.Errorf("unknown backup: the broker has restarted, or it was not read for %s", idleTimeout)

// Service serves backups of one store, on a master or a replica. Its methods may block on the disk.
type Service struct {
	store *store.Store
	fs    vfs.FS
	clock clock.Clock
	log   *zap.Logger

	lastSaved atomic.Int64 // Unix seconds
	saving    sync.Mutex   // Held while lastSaved and its file are changed.

	mu       sync.Mutex
	sessions map[string]*session
}

// session is a backup in progress.
type session struct {
	held     atomic.Int64 // Retention keeps the log from this offset on.
	lastUsed time.Time    // Guarded by Service.mu.

	mu     sync.Mutex // Held during disk reads.
	stream *stream    // nil once closed
}

// NewService returns a service for a store that is not running yet.
func NewService(st *store.Store, fsys vfs.FS, clk clock.Clock, log *zap.Logger) *Service {
	s := &Service{store: st, fs: fsys, clock: clk, log: log, sessions: map[string]*session{}}
	st.AddHeld(s.held)
	if err := s.loadLastSaved(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the time of the last backup cannot be read, and is unknown until the next backup", zap.Error(err))
	}
	return s
}

// Run drops abandoned backups until ctx ends, and then all others.
func (s *Service) Run(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, s.clock, idleTimeout/10, nil) {
		s.dropIdle(idleTimeout)
	}
	s.dropIdle(0)
	return nil
}

// Begin takes a snapshot and returns the id under which the backup can be read. names has the names
// for the manifest. The backup leaves out those of the offered pieces that are part of this log.
func (s *Service) Begin(names Manifest, offered ...Piece) (id string, err error) {
	if s.store.Dispatched() == 0 || s.store.Dispatched() < s.store.JoinsAt() {
		return "", errors.New("this replica has not copied the group's log yet; back up another replica, or try later")
	}
	id = rand.Text()
	session := &session{lastUsed: s.clock.Now()}
	session.mu.Lock()
	defer session.mu.Unlock()
	if err := s.add(id, session); err != nil {
		return "", err
	}
	session.stream, err = s.openStream(id, names, offered)
	if err != nil {
		s.remove(id)
		return "", fmt.Errorf("take a snapshot: %w", err)
	}
	m := session.stream.manifest
	s.log.Info("backup started", zap.Int64("confirmOffset", m.LogEnd), zap.Int64("bytes", m.Size()),
		zap.Int("offeredPieces", len(offered)))
	return id, nil
}

// Read returns the bytes of the file that follow the previous read, or none at its end. They are valid
// until the next read.
func (s *Service) Read(id string, position int64) ([]byte, error) {
	session := s.touch(id)
	if session == nil {
		return nil, errNoSession
	}
	session.mu.Lock()
	defer session.mu.Unlock()
	if session.stream == nil {
		return nil, errNoSession
	}
	if position != session.stream.position {
		return nil, fmt.Errorf("download out of order: the backup continues at byte %d, not %d",
			session.stream.position, position)
	}
	data, err := session.stream.next()
	session.held.Store(session.stream.logOffset)
	return data, err
}

// End releases a backup. saved says that the client has stored all of it.
func (s *Service) End(id string, saved bool) {
	session := s.remove(id)
	if session == nil {
		return
	}
	session.mu.Lock()
	defer session.mu.Unlock()
	stream := session.stream
	if stream == nil {
		return
	}
	session.stream = nil
	_ = stream.snapshot.Close() // The file is already unlinked.
	if !saved || !stream.finished() {
		s.log.Warn("backup abandoned: its client did not finish or save it", zap.Int64("bytesRead", stream.position))
		return
	}
	s.storeLastSaved(stream.manifest.Created.Unix())
	s.log.Info("backup finished", zap.Int64("confirmOffset", stream.manifest.LogEnd))
}

// LastSaved returns the Unix time at which the last completed backup was taken, or 0.
func (s *Service) LastSaved() int64 { return s.lastSaved.Load() }

// loadLastSaved removes a damaged file. A time in the future would silence the alert on the age of backups.
func (s *Service) loadLastSaved() error {
	path := s.store.Dir(lastSavedFile)
	text, err := s.fs.ReadFile(path)
	if err != nil {
		return err
	}
	seconds, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || seconds <= 0 || seconds > s.clock.Now().Unix() {
		return errors.Join(fmt.Errorf("%s should hold the time of the last backup, but holds no time in the past",
			lastSavedFile), s.fs.Remove(path))
	}
	s.lastSaved.Store(seconds)
	return nil
}

func (s *Service) storeLastSaved(seconds int64) {
	s.saving.Lock()
	defer s.saving.Unlock()
	s.lastSaved.Store(seconds)
	if err := s.fs.WriteFileAtomic(s.store.Dir(lastSavedFile), strconv.AppendInt(nil, seconds, 10)); err != nil {
		s.log.Warn("the time of this backup could not be saved, so a restart will forget it", zap.Error(err))
	}
}

// openStream writes the snapshot to a file, so that a slow client cannot delay the store.
func (s *Service) openStream(id string, m Manifest, offered []Piece) (_ *stream, err error) {
	file, err := unlinkedFile(s.fs, s.store.Dir("backup-"+id+".tmp"))
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = file.Close()
		}
	}()
	m.Created = s.clock.Now().UTC()
	m.SegmentSize = s.store.Log.SegmentSize()
	m.LogStart = s.store.Log.Min()
	m.Level = s.store.Level()
	w := io.NewOffsetWriter(file, 0)
	m.LogEnd, err = s.store.WriteSnapshot(w, m.LogStart)
	if err != nil {
		return nil, err
	}
	if m.Level != s.store.Level() {
		return nil, errors.New("the store's format level rose while the backup began; try again")
	}
	m.SnapshotSize, err = w.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, err
	}
	out := &stream{snapshot: file, log: s.store.Log, pace: pace{logEnd: s.store.Log.End()}}
	m.Reused, out.reused = m.reuse(offered, out.hasTail)
	out.manifest = m
	out.advance(m.LogStart)
	out.pending, err = out.appendManifest(nil, m)
	if err != nil {
		return nil, err
	}
	return out, nil
}

// unlinkedFile creates a file whose space is freed when it is closed or the process dies.
func unlinkedFile(fsys vfs.FS, path string) (vfs.File, error) {
	file, err := fsys.Create(path)
	if err != nil {
		return nil, err
	}
	if err := fsys.Remove(path); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (s *Service) add(id string, session *session) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sessions) >= maxSessions {
		return fmt.Errorf("%d backups are already running; abandoned ones end after %s", maxSessions, idleTimeout)
	}
	s.sessions[id] = session
	return nil
}

func (s *Service) touch(id string) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	session := s.sessions[id]
	if session != nil {
		session.lastUsed = s.clock.Now()
	}
	return session
}

func (s *Service) remove(id string) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	session := s.sessions[id]
	delete(s.sessions, id)
	return session
}

func (s *Service) dropIdle(limit time.Duration) {
	var idle []string
	s.mu.Lock()
	for id, session := range s.sessions {
		if s.clock.Now().Sub(session.lastUsed) >= limit {
			idle = append(idle, id)
		}
	}
	s.mu.Unlock()
	for _, id := range idle {
		s.End(id, false)
	}
}

// held returns the lowest log offset that a backup has yet to copy.
func (s *Service) held() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	lowest := int64(math.MaxInt64)
	for _, session := range s.sessions {
		lowest = min(lowest, session.held.Load())
	}
	return lowest
}
