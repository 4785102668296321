package store

import (
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/internal/retention"
	"github.com/castor-mq/castor/store/state"
)

// Retention says when old segments are deleted. [retention.Policy] describes its fields.
type Retention retention.Policy

// Cleaning is something that retention can be asked to do at once.
type Cleaning int

// What can be asked for.
const (
	CleanExpired Cleaning = iota // delete expired segments regardless of the hour
	CleanQueues                  // delete units of consume queues whose messages are gone
)

// WantClean asks retention to do something now, and does not wait for it. What is asked for while much else is, is left to the
// next pass.
func (s *Store) WantClean(c Cleaning) { s.retention.Ask(retention.Request(c)) }

// Clean makes one pass: it deletes what may go (with manual regardless of the hour) and sets or clears the state of a full disk.
// While the disk is too full the oldest segments go one by one, as many as a batch may have.
func (s *Store) Clean(manual bool) error { return s.retention.Clean(manual) }

// SetHeld names a function that returns the log offset from which segments are still being sent, or
// MaxInt64. Those segments are deleted only for lack of space. f must not call the store. Call
// SetHeld before Run.
func (s *Store) SetHeld(f func() int64) { s.retention.Held = f }

// AppendCopies is Append for copies of messages that pin the log. It is not refused on a disk that
// is almost full, because only these copies let retention make room.
func (s *Store) AppendCopies(entries []commitlog.Entry) error {
	for i := range entries {
		entries[i].LiftsPin = true
	}
	return s.append(entries, nil)
}

// progressKinds begin the state records that consumers write without a bound.
var progressKinds = []state.Kind{
	state.KindOffsetPut, state.KindLockPut, state.KindPopOp, state.KindPopOffset, state.KindLiteOp,
}

// mayPropose reports whether a state record leaves the room that is kept for copies. Records of
// operators and of cold storage may use that room, because they are few and can free more.
func (s *Store) mayPropose(body []byte) bool {
	return !slices.ContainsFunc(progressKinds, func(k state.Kind) bool { return state.StartsWith(body, k) }) ||
		s.Forked() || s.Pins.MayProgress(s.Log.End(), s.cfg.SegmentSize)
}

// DiskUsed tells how full the partitions of the log and of the other files are, in percent, rounded
// up. Of several partitions of the log, the emptiest one that can take a segment counts.
func (s *Store) DiskUsed() (log, rest int) { return s.retention.DiskUsed() }

// LogCapacity returns the size of the commit log's partitions and their free space, in bytes.
func (s *Store) LogCapacity() (total, free int64, err error) {
	return logdir.Capacity(s.folders.Usage())
}

// LogFolder describes one folder of the commit log.
type LogFolder struct {
	Path        string
	UsedPercent int  // Of its partition, rounded up.
	Segments    int  // Without one that was allocated ahead.
	Failed      bool // It cannot be measured, or an allocation in it has failed within a minute.
}

// LogFolders describes the folders of the commit log, sorted by path.
func (s *Store) LogFolders() (list []LogFolder) {
	segments := map[string]int{}
	for _, segment := range s.Log.Segments() {
		segments[filepath.Dir(segment.Path)]++
	}
	folders, _ := s.retention.DiskUsage()
	for _, u := range folders {
		list = append(list, LogFolder{u.Dir, u.Percent(), segments[filepath.Clean(u.Dir)], u.Failed || u.Err != nil})
	}
	return list
}
