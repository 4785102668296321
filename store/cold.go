package store

import (
	"errors"

	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/keywalk"
	"github.com/castor-mq/castor/store/queue"
)

// ColdStatus describes a replica's view of cold storage. [coldtier.Status] describes its fields.
type ColdStatus coldtier.Status

// ColdStatus returns the state of cold storage without any I/O.
func (s *Store) ColdStatus() ColdStatus { return ColdStatus(s.cold.Status()) }

// ColdFailure returns the cause of ColdStatus.Failing, or nil.
func (s *Store) ColdFailure() error { return s.cold.Failure() }

// MinPhyOffset returns the first log offset that is local, in cold storage, or lacking here and
// unexpired in the group.
func (s *Store) MinPhyOffset() int64 { return s.cold.MinPhyOffset() }

// Deleted reports whether the record at a log offset is in neither the local log nor cold storage,
// and cannot be expected from another replica.
func (s *Store) Deleted(phy int64) bool { return s.cold.Deleted(phy) }

// StoreTime returns when the message of a unit was stored.
func (s *Store) StoreTime(u queue.Unit) (int64, error) { return s.cold.StoreTime(u) }

// QueryKey is like Index.Query, but includes the keys that were restored from cold storage. It
// returns ErrColdUnavailable if keys in the time range are not restored yet. That is a
// cold.ErrBadObject if all that can be restored were searched.
func (s *Store) QueryKey(topic, key string, limit int, beginMs, endMs int64, found func(phy int64) bool) error {
	q := keywalk.Query{Topics: []string{topic}, Keys: []string{key}, BeginMs: beginMs, EndMs: endMs}
	return s.WalkKeys(q, keywalk.Hits(limit, found))
}

// WalkKeys is to QueryKey what Index.Walk is to Index.Query. The messages that were copied out of their segments
// come last, with a negative Step.At.
func (s *Store) WalkKeys(q keywalk.Query, visit func(keywalk.Step) bool) error {
	incomplete := s.reindexer.incomplete.Load()
	err := s.walkKeys(q, visit)
	if errors.Is(err, index.ErrDamaged) {
		s.reindexer.recheck.Send()
	}
	if incomplete || s.reindexer.incomplete.Load() {
		return errors.Join(err, errReindexing)
	}
	return err
}

// Archiver returns an archiver for a master's log. The store must have Config.Cold.
func (s *Store) Archiver(cluster, group string, commit func(cold.Op) error) *cold.Archiver {
	return s.cold.Archiver(cluster, group, commit)
}

// ListUploads encodes at most limit entries of the catalog, from a log offset on, for AdoptUploads.
func (s *Store) ListUploads(from int64, limit int) []byte { return s.cold.ListUploads(from, limit) }

// AdoptUploads durably adds the listed segments that continue the catalog and are confirmed here.
// The log must be a prefix of the one that the list comes from.
func (s *Store) AdoptUploads(list []byte) error {
	listed, err := cold.DecodeCatalog(list)
	if err != nil {
		return err
	}
	return s.reshape(func() error { return s.cold.Adopt(listed) })
}
