package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/message"
)

// A broker repairs its log by reading ranges of another replica's, each over a connection
// of its own. The answer is a data frame or a refusal. A broker without this feature closes the
// connection, and one of level 2 answers only as master.
//
//	read     magic u32, offset i64, limit i32, cluster, group: length u8, bytes
//	refusal  reason: length u8, bytes
const (
	kindRead    byte = 32
	kindRefusal byte = 33

	readTimeout = 30 * time.Second
	// damageCheckInterval is the longest time until a repair begins.
	damageCheckInterval = time.Second
)

var (
	// errLacks means that a broker has answered, but not with the record that was expected.
	errLacks       = errors.New("the other replica has supplied no matching copy of the CommitLog record")
	errMasterLacks = errors.New("the master has no usable copy of a CommitLog record that this replica cannot read")
)

// readRequest asks for records from a record boundary on.
type readRequest struct {
	Cluster, Group string
	Offset         int64
	Limit          int32
}

func (q *readRequest) encode() []byte { return q.encodeAs(kindRead) }

func (q *readRequest) encodeAs(kind byte) []byte {
	be := binary.BigEndian
	b := be.AppendUint32([]byte{0, 0, 0, 0, kind}, magic)
	b = be.AppendUint32(be.AppendUint64(b, uint64(q.Offset)), uint32(q.Limit))
	return closeFrame(appendText(appendText(b, q.Cluster), q.Group))
}

func (q *readRequest) decode(b []byte) error { return q.decodeAs(kindRead, b) }

func (q *readRequest) decodeAs(kind byte, b []byte) error {
	r := reading{b: b}
	if r.u8() != kind || r.u32() != magic {
		return errStranger
	}
	q.Offset = r.i64()
	q.Limit = r.i32()
	q.Cluster = r.text()
	q.Group = r.text()
	if q.Offset < 0 || q.Limit < 1 {
		return errFrame
	}
	return r.end()
}

// serveRead answers a read request.
func (n *Node) serveRead(nc net.Conn, request []byte) error {
	var q readRequest
	if err := q.decode(request); err != nil {
		return err
	}
	frame, err := n.readLocal(&q)
	if err != nil {
		frame = closeFrame(appendText([]byte{0, 0, 0, 0, kindRefusal}, err.Error()))
	}
	_ = nc.SetDeadline(time.Now().Add(readTimeout))
	_, err = nc.Write(frame)
	return err
}

// aligned reports whether the log is the master's, or has been found to match it.
func (s *Status) aligned() bool { return s.Master || s.From != "" }

// ofGroup reports whether the epochs of the log are known to be those of this group. An epoch and an
// offset then identify a record, whether or not it is confirmed and there is a master (I9).
func (c *Config) ofGroup() bool { return c.OfGroup != nil && c.OfGroup() }

// readLocal returns the data frame for a request. Its records belong to one epoch.
func (n *Node) readLocal(q *readRequest) ([]byte, error) {
	status := n.Status()
	part, end := status.Epochs.At(q.Offset)
	identified := part.Epoch != 0 && n.cfg.ofGroup()
	known := status.aligned() || identified
	if q.Cluster != n.cfg.Cluster || q.Group != n.cfg.Group || !known {
		return nil, errors.New(
			"this broker is not the master of that replica's broker group, and does not follow that master")
	}
	body, err := n.store.Integrity.ReadBelow(nil, q.Offset, min(int(q.Limit), farBatch), min(end, n.store.Log.End()))
	if !slices.Equal(status.Epochs, n.Status().Epochs) { // The bytes may have been cut and replaced.
		return nil, errEpoch
	}
	// The offset may be a client's, and a body can be crafted to look like a damaged record.
	if errors.Is(err, message.ErrCRC) && n.isQueued(q.Offset) && n.store.Unreadable(q.Offset, err) {
		n.cfg.AbleChanged()
	}
	if err != nil {
		return nil, err
	}
	frame := append(make([]byte, 4+dataHead), body...)
	(&data{Epoch: max(status.Role.Epoch, part.Epoch), Part: part, Offset: q.Offset, Body: body}).putHeader(frame)
	return frame, nil
}

// isQueued reports whether a consume queue proves that a record begins at a log offset.
func (n *Node) isQueued(offset int64) bool {
	var v message.View
	if _, err := n.store.Log.Record(offset, nil, &v); err != nil {
		return false
	}
	q := n.store.Queues.Get(string(v.Topic()), v.QueueID())
	if q == nil {
		return false
	}
	u, err := q.At(v.QueueOffset())
	return err == nil && u.Phy == offset
}

// repair repairs the log whenever it is damaged. It needs no master, because the election may be
// waiting for this replica. A damaged master also reports itself as sick.
func (n *Node) repair(ctx context.Context) error {
	verified := map[int64]bool{} // A refused follower repeats its hello.
	reported := ""
	pause := retry
	integrity := n.store.Integrity
	for range lifecycle.Ticks(ctx, clock.Real{}, min(n.pause, damageCheckInterval), integrity.Found) {
		if end := n.mismatch.Swap(0); end > 0 && !verified[end] {
			verified[end] = true
			limited, cancel := context.WithTimeout(ctx, readTimeout) // The follower may be far behind.
			n.store.Verify(limited, max(0, end-tailBytes))
			cancel()
		}
		if !n.store.Damaged() {
			continue
		}
		err := n.store.Repair(ctx, integrity.FromPeer)
		n.unrepairable.Store(errors.Is(err, errMasterLacks))
		if err == nil {
			reported = ""
			pause = retry
			clear(verified)
			n.cfg.AbleChanged()
			continue
		}
		if ctx.Err() == nil && err.Error() != reported {
			reported = err.Error()
			n.log.Warn("the damaged CommitLog cannot be repaired from another replica yet; retrying", zap.Error(err))
		}
		pause = min(2*pause, n.pause) // Each attempt reads a segment.
		_ = sleep(ctx, pause)         // The loop notices the end of ctx.
		integrity.Found.Send()
	}
	return nil
}

// readRemote fetches records from the first replica that has them, beginning with the master.
func (n *Node) readRemote(ctx context.Context, offset int64, limit int) (records []byte, err error) {
	status := n.Status()
	if !status.Master && status.Role.Master != 0 {
		records, err = n.readMaster(ctx, status, offset, limit)
		if err == nil {
			return records, nil
		}
		if errors.Is(err, errLacks) {
			err = fmt.Errorf("%w: %w", errMasterLacks, err)
		}
	}
	var peers []string
	if n.cfg.Peers != nil {
		var failure error
		peers, failure = n.cfg.Peers(ctx)
		err = errors.Join(err, failure)
	}
	for _, addr := range peers {
		if addr == status.Role.MasterAddr {
			continue
		}
		records, failure := readPeer(ctx, &n.cfg, status, addr, offset, limit)
		if failure == nil {
			return records, nil
		}
		err = errors.Join(err, failure)
	}
	return nil, cmp.Or(err, errors.New("there is no other replica to fetch the record from"))
}

// readMaster is readPeer for the master. A log without epochs cannot be aligned while its end is
// damaged, so its newest intact record shows instead that both logs have the same history.
func (n *Node) readMaster(ctx context.Context, status Status, offset int64, limit int) ([]byte, error) {
	addr := status.Role.MasterAddr
	if part, _ := status.Epochs.At(offset); part.Epoch != 0 || status.aligned() {
		return readPeer(ctx, &n.cfg, status, addr, offset, limit)
	}
	shared, err := n.compareNewest(ctx, status.Role, 0)
	if err != nil {
		return nil, err
	}
	if shared <= offset {
		return nil, fmt.Errorf("%w: no later record shows that the local log matches the master's", errLacks)
	}
	d, err := askPeer(ctx, &n.cfg, addr, offset, int(min(int64(limit), shared-offset)))
	return d.Body, err
}

// readPeer fetches records from a broker, provided that both logs have the same history there.
func readPeer(ctx context.Context, cfg *Config, status Status, addr string, offset int64, limit int) ([]byte, error) {
	part, end := status.Epochs.At(offset)
	identified := part.Epoch != 0 && cfg.ofGroup()
	// Bytes from before the first known epoch are known to match only once the logs are aligned.
	canCompare := part.Epoch != 0 || status.aligned()
	followsMaster := status.Role.Master != 0 && canCompare
	if !identified && !followsMaster {
		return nil, errors.New("this broker does not follow a master, so it cannot trust another replica's copy")
	}
	d, err := askPeer(ctx, cfg, addr, offset, int(min(int64(limit), end-offset)))
	switch {
	case err != nil:
		return nil, err
	case !identified && d.Epoch != status.Role.Epoch:
		return nil, fmt.Errorf("%w: no record is repaired from %s, which is in epoch %d", errEpoch, addr, d.Epoch)
	case part.Epoch != 0 && d.Part.Epoch != part.Epoch:
		return nil, fmt.Errorf("%w: the log of %s has a different history at offset %d", errLacks, addr, offset)
	}
	return d.Body, nil
}

// askPeer returns the records that a broker has at an offset, whatever their history.
func askPeer(ctx context.Context, cfg *Config, addr string, offset int64, limit int) (d data, _ error) {
	q := readRequest{cfg.Cluster, cfg.Group, offset, int32(min(max(limit, 1), farBatch))}
	frame, err := exchange(ctx, cfg, addr, q.encode())
	if err != nil {
		return d, fmt.Errorf("replica %s does not answer, or needs an upgrade: %w", addr, err)
	}
	if r := (reading{b: frame}); r.u8() == kindRefusal {
		return d, fmt.Errorf("%w: %s refuses: %s", errLacks, addr, r.text())
	}
	if err := d.decode(frame); err != nil || d.Offset != offset || len(d.Body) == 0 {
		return data{}, cmp.Or(err, errFrame)
	}
	return d, nil
}

// exchange sends one frame to a broker's replication port and returns the answer.
func exchange(ctx context.Context, cfg *Config, broker string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	connecting, stop := context.WithTimeout(ctx, silence) // A reader may be waiting for the next peer.
	defer stop()
	addr, err := cfg.HAAddr(connecting, broker)
	if err != nil {
		return nil, err
	}
	nc, err := cfg.Dial(connecting, addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = nc.Close() }) // The deferred cancel runs it at the latest.
	if _, err := nc.Write(request); err != nil {
		return nil, err
	}
	return readFrame(nc, nil, maxData)
}
