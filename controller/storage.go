package controller

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	storageFile = "raft.db"
	// snapshotAfter is after how many entries the log is cut, and trailing how many stay even then, for members that are late.
	snapshotAfter = 10_000
	trailing      = 1_000
)

const (
	bucketRaft = "raft"
	bucketLog  = "log" // big-endian index → sealed entry
)

var (
	keyFormat   = []byte("format")
	keyOwner    = []byte("owner") // → sealed cluster id, raft id of the member
	keyHard     = []byte("hard")  // → sealed hard state
	keySnapshot = []byte("snapshot")
)

// Errors of opening.
var (
	// ErrInUse is wrapped when another process has the file open.
	ErrInUse = tablefile.ErrInUse
	// ErrDamaged is wrapped when the file cannot be trusted, and no other member has a copy.
	ErrDamaged = tablefile.ErrDamaged
)

// storage keeps log, hard state and snapshot of one member: in memory for raft to read, in one bbolt file to survive. What is
// saved is durable when save returns. Only the node's goroutine uses it, but for cluster.
type storage struct {
	*raft.MemoryStorage
	file    tablefile.File
	cluster atomic.Uint64 // the quorum this member belongs to; 0: none yet; any goroutine may read it
	self    uint64        // raft id of the member; 0: it belongs to none yet
	bytes   int64         // of the entries since the last snapshot
	keep    uint64        // entries that stay behind a snapshot
	// present makes a snapshot of the state as it is. Members get that one and not the last that was stored: only the present
	// list of members is sure to hold the one that asks.
	present func() (*pb.Snapshot, error)

	reserveFS vfs.FS       // It holds reserveFile.
	writing   atomic.Int32 // The number of transactions under way.
}

func newStorage(dir string) *storage {
	s := &storage{MemoryStorage: raft.NewMemoryStorage(), keep: trailing, reserveFS: vfs.OS{}}
	s.file.Options = tablefile.Options{Path: filepath.Join(dir, storageFile), Create: true}
	return s
}

// openStorage opens or makes the file in dir. bbolt maps the file, so it is always one of the machine's.
func openStorage(dir string) (*storage, error) {
	if err := (vfs.OS{}).MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("create the folder of the controller storage: %w", err)
	}
	s := newStorage(dir)
	// Opening writes no row, so a binary that refuses the level of a file leaves it as it was.
	if err := s.file.Open(s.load); err != nil {
		return nil, fmt.Errorf("open the controller storage %w", err)
	}
	return s, nil
}

func (s *storage) close() error { return s.file.Close() }

// update runs a durable transaction. The first one creates the buckets and states the format.
func (s *storage) update(write func(meta, log *tablefile.Bucket) error) error {
	s.writing.Add(1)
	defer s.writing.Add(-1)
	transaction := func(tx *tablefile.Tx) error {
		b, err := tablefile.Buckets(tx, bucketRaft, bucketLog)
		if err == nil && b[0].Get(keyFormat) == nil {
			err = b[0].Put(keyFormat, []byte{formatVersion})
		}
		if err != nil {
			return err
		}
		return write(b[0], b[1])
	}
	if err := s.withReserve(func() error { return s.file.Update(transaction) }); err != nil {
		return fmt.Errorf("write the controller storage %w", err)
	}
	return nil
}

// withReserve repeats a write while the disk is full and the reserve lasts.
func (s *storage) withReserve(write func() error) error {
	err := write()
	for vfs.NoSpace(err) && !errors.Is(err, vfs.ErrSyncFailed) && s.releaseReserve() {
		err = write()
	}
	return err
}

// load fills the memory.
func (s *storage) load(tx *tablefile.Tx) error {
	if tablefile.IsNew(tx) {
		return nil
	}
	buckets, err := tablefile.Buckets(tx, bucketRaft, bucketLog)
	b, log := buckets[0], buckets[1]
	if b == nil {
		return err
	}
	if have := b.Get(keyFormat); len(have) != 1 || have[0] != formatVersion {
		return fmt.Errorf("raft.db has version %v: %w", have, ErrFormat)
	}
	if err != nil { // A newer format need not have the same buckets, so it is checked first.
		return err
	}
	if b.Get(keyFenced) != nil {
		return errFenced
	}
	if v := b.Get(keyOwner); v != nil {
		ids, err := tablefile.Unseal(v)
		if err != nil || len(ids) != 16 {
			return tablefile.Damagedf("the owner [%.32x] has a wrong checksum or size", v)
		}
		s.cluster.Store(binary.BigEndian.Uint64(ids))
		s.self = binary.BigEndian.Uint64(ids[8:])
	}
	hard, snap := new(pb.HardState), new(pb.Snapshot)
	err = errors.Join(loadMessage(keyHard, b.Get(keyHard), hard), loadMessage(keySnapshot, b.Get(keySnapshot), snap))
	if err != nil {
		return err
	}
	if !raft.IsEmptySnap(snap) {
		if err := s.ApplySnapshot(snap); err != nil {
			return tablefile.Damagedf("snapshot: %w", err)
		}
	}
	next := snap.GetMetadata().GetIndex() + 1
	var entries []*pb.Entry
	for k, v := range tablefile.Scan(log, tablefile.Numbers(next), nil) {
		e := new(pb.Entry)
		if err := loadMessage(k, v, e); err != nil {
			return err
		}
		if e.GetIndex() != next || binary.BigEndian.Uint64(k) != next {
			return tablefile.Damagedf("entry %d is missing", next)
		}
		entries = append(entries, e)
		s.bytes += int64(len(v))
		next++
	}
	if hard.GetCommit() >= next {
		return tablefile.Damagedf("the log ends before %d, which is committed", hard.GetCommit())
	}
	if raft.IsEmptyHardState(hard) {
		return s.Append(entries)
	}
	// The first release did not save every commit index, so the stored one may lag.
	hard.Commit = proto.Uint64(max(hard.GetCommit(), snap.GetMetadata().GetIndex(), impliedCommit(entries)))
	return errors.Join(s.Append(entries), s.SetHardState(hard))
}

// impliedCommit returns the index of the last membership change but one, or 0. That change is
// committed, because a leader proposes a change only after it has applied the previous one. A node
// that starts two changes behind could form a majority that does not overlap the real one.
func impliedCommit(entries []*pb.Entry) uint64 {
	var previous, last uint64
	for _, e := range entries {
		if e.GetType() == pb.EntryConfChange {
			previous, last = last, e.GetIndex()
		}
	}
	return previous
}

func loadMessage(key, sealed []byte, m proto.Message) error {
	if sealed == nil {
		return nil
	}
	data, err := tablefile.Unseal(sealed)
	if err == nil {
		err = proto.Unmarshal(data, m)
	}
	if err != nil {
		return tablefile.Damagedf("row %.32q: %w", key, err)
	}
	return nil
}

func putMessage(b *tablefile.Bucket, key []byte, m proto.Message) error {
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return b.Put(key, tablefile.Seal(data))
}

// Snapshot implements raft.Storage.
func (s *storage) Snapshot() (*pb.Snapshot, error) {
	if s.present != nil {
		return s.present()
	}
	return s.MemoryStorage.Snapshot()
}

// empty tells whether this member has never written a log: it is new, or it has lost its disk.
func (s *storage) empty() bool {
	last, _ := s.LastIndex() // in memory: it does not fail
	return last == 0
}

// setOwner records to which member of which quorum the file belongs.
func (s *storage) setOwner(cluster, self uint64) error {
	err := s.update(func(meta, _ *tablefile.Bucket) error {
		return meta.Put(keyOwner, tablefile.Seal(tablefile.Numbers(cluster, self)))
	})
	if err != nil {
		return err
	}
	s.cluster.Store(cluster)
	s.self = self
	return nil
}

// save makes a Ready durable in one transaction: a snapshot of the leader, entries, hard state, each if there is one. Entries
// replace all that were there from the index of the first on.
func (s *storage) save(hard *pb.HardState, snap *pb.Snapshot, entries []*pb.Entry) error {
	var size int64
	err := s.update(func(meta, log *tablefile.Bucket) error {
		size = 0
		if !raft.IsEmptySnap(snap) {
			err := errors.Join(putMessage(meta, keySnapshot, snap), tablefile.DeleteRange(log, 0, math.MaxUint64))
			if err != nil {
				return err
			}
		}
		if len(entries) > 0 {
			log.FillPercent = 0.9 // keys only ever grow
			if err := tablefile.DeleteRange(log, entries[0].GetIndex(), math.MaxUint64); err != nil {
				return err
			}
		}
		for _, e := range entries {
			if err := putMessage(log, tablefile.Numbers(e.GetIndex()), e); err != nil {
				return err
			}
			size += int64(len(e.GetData()))
		}
		if raft.IsEmptyHardState(hard) {
			return nil
		}
		return putMessage(meta, keyHard, hard)
	})
	if err != nil {
		return err
	}
	if !raft.IsEmptySnap(snap) {
		s.bytes = 0
		if err := s.ApplySnapshot(snap); err != nil {
			return fmt.Errorf("apply the raft snapshot %d: %w", snap.GetMetadata().GetIndex(), err)
		}
	}
	s.bytes += size
	if !raft.IsEmptyHardState(hard) {
		_ = s.SetHardState(hard) // in memory
	}
	return s.Append(entries)
}

// compact stores a snapshot of the state at index and drops the log behind it but for the last entries.
func (s *storage) compact(index uint64, conf *pb.ConfState, state []byte) error {
	snap, err := s.CreateSnapshot(index, conf, state)
	if err != nil {
		return fmt.Errorf("save the raft snapshot %d: %w", index, err)
	}
	first := index - min(index, s.keep)
	err = s.update(func(meta, log *tablefile.Bucket) error {
		return errors.Join(putMessage(meta, keySnapshot, snap), tablefile.DeleteRange(log, 0, first))
	})
	if err != nil {
		return fmt.Errorf("save the raft snapshot %d: %w", index, err)
	}
	s.bytes = 0
	if err := s.Compact(first); err != nil && !errors.Is(err, raft.ErrCompacted) {
		return err
	}
	return nil
}
