package repair

import (
	"context"
	"errors"
	"time"

	"github.com/castor-mq/castor/message"
)

// supplyTimeout bounds how long a reader waits for the replicas.
const supplyTimeout = 3 * time.Second

// ErrNoPeer means that the store has no replica that could supply a record.
var ErrNoPeer = errors.New("there is no other replica to fetch the record from")

// SetPeers names the function behind FromPeer.
func (r *Repairer) SetPeers(fetch Fetch) { r.peers.Store(&fetch) }

// FromPeer returns verified records from any replica that has the same history. They begin at a
// record boundary, lie in one segment, and take about limit bytes; there is at least one. The offset
// may be below the start of the local log. FromPeer blocks, and needs no master.
//
// If no replica has a record of the local log any more, its copy in cold storage serves.
func (r *Repairer) FromPeer(ctx context.Context, offset int64, limit int) ([]byte, error) {
	records, err := r.fromReplica(ctx, offset, limit)
	if err != nil && r.Archive != nil && offset >= r.Log.Min() {
		if archived := r.Archive(offset, limit); len(archived) > 0 {
			return archived, r.Log.VerifyRecords(archived, offset)
		}
	}
	return records, err
}

func (r *Repairer) fromReplica(ctx context.Context, offset int64, limit int) ([]byte, error) {
	fetch := r.peers.Load()
	if fetch == nil {
		return nil, ErrNoPeer
	}
	records, err := (*fetch)(ctx, offset, limit)
	if err != nil {
		return nil, err
	}
	return records, r.Log.VerifyRecords(records, offset)
}

// Supply returns a peer's copy of a record that a reader has failed to read, and points v at it. The
// offset need not be that of a record, so only a copy proves that the own log is damaged there.
func (r *Repairer) Supply(at int64, v *message.View, cause error) ([]byte, error) {
	records, err := r.awaitPeer(at, 1)
	if err == nil {
		err = v.Parse(records)
	}
	if err != nil {
		return nil, err
	}
	r.Unreadable(at, cause)
	return v.Bytes(), nil
}

// awaitPeer is FromPeer for a reader.
func (r *Repairer) awaitPeer(at int64, limit int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), supplyTimeout)
	defer cancel()
	records, err := r.FromPeer(ctx, at, limit)
	if err != nil {
		return nil, err
	}
	return records, nil
}

// ReadAroundDamage returns the next intact records in [at, end), and the offset behind them. It takes a
// damaged record from a peer. If none has it, it returns the reason and the offset of the next intact one.
func (r *Repairer) ReadAroundDamage(buf []byte, at, end int64) (records []byte, next int64, cause error) {
	records, cause = r.ReadBelow(buf, at, repairBytes, end)
	if cause != nil && at >= r.Log.Min() {
		r.Unreadable(at, cause)
		records, _ = r.awaitPeer(at, int(min(repairBytes, end-at)))
	}
	if len(records) == 0 {
		return nil, r.nextIntact(at, end), cause
	}
	return records, at + int64(len(records)), nil
}

// SetGiveUp names the function behind GivesUp.
func (r *Repairer) SetGiveUp(f func(at int64, cause error) bool) { r.giveUp.Store(&f) }

// GivesUp notes damage at the offset of a record that no peer has supplied. It reports whether the
// wait for a repair is over, in which case the loss has been reported. Without SetGiveUp it never is.
func (r *Repairer) GivesUp(at int64, cause error) bool {
	r.Unreadable(at, cause)
	f := r.giveUp.Load()
	return f != nil && (*f)(at, cause)
}
