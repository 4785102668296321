package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/message"
)

// A broker repairs its log by reading confirmed ranges of another replica's, each over a connection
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

// readRequest asks for confirmed records from a record boundary on.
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
	q.Offset, q.Limit, q.Cluster, q.Group = r.i64(), r.i32(), r.text(), r.text()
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

// readLocal returns the data frame for a request. Its records belong to one epoch.
func (n *Node) readLocal(q *readRequest) ([]byte, error) {
	status := n.Status()
	part, end := status.Epochs.At(q.Offset)
	// A replica cannot align with a master whose tail is damaged. It may still serve the records of an
	// epoch, because within one group an epoch identifies them.
	known := status.aligned() || part.Epoch != 0 && n.cfg.OfGroup != nil && n.cfg.OfGroup()
	if q.Cluster != n.cfg.Cluster || q.Group != n.cfg.Group || !known {
		return nil, errors.New("this broker is not the master of that group, and does not follow it")
	}
	body, err := n.store.ReadIntact(nil, q.Offset, int(min(int64(q.Limit), farBatch, end-q.Offset)))
	// Other errors may only mean that the offset is not a record boundary.
	if errors.Is(err, message.ErrCRC) && n.store.Unreadable(q.Offset, err) {
		n.cfg.AbleChanged()
	}
	if err != nil {
		return nil, err
	}
	frame := append(make([]byte, 4+dataHead), body...)
	(&data{Epoch: status.Role.Epoch, Part: part, Offset: q.Offset, Body: body}).putHeader(frame)
	return frame, nil
}

// repair repairs the log whenever it is damaged and the group has a master. A damaged master also
// reports itself as sick, but the controllers may have no replica to hand over to.
func (n *Node) repair(ctx context.Context) error {
	verified, reported := map[int64]bool{}, "" // A refused follower repeats its hello.
	for sleep(ctx, min(n.pause, damageCheckInterval)) == nil {
		if end := n.mismatch.Swap(0); end > 0 && !verified[end] {
			verified[end] = true
			limited, cancel := context.WithTimeout(ctx, readTimeout) // The follower may be far behind.
			n.store.Verify(limited, max(0, end-tailBytes))
			cancel()
		}
		if !n.store.Damaged() || n.Status().Role.Master == 0 {
			continue
		}
		err := n.store.Repair(ctx, n.readRemote)
		if err == nil {
			reported = ""
			clear(verified)
			n.cfg.AbleChanged()
			continue
		}
		if ctx.Err() == nil && err.Error() != reported {
			reported = err.Error()
			n.log.Warn("the damaged log cannot be repaired yet", zap.Error(err))
		}
		_ = sleep(ctx, n.pause) // Each attempt reads a segment. The loop notices the end of ctx.
	}
	return nil
}

// readRemote fetches records from the first replica that has them, beginning with the master.
func (n *Node) readRemote(ctx context.Context, offset int64, limit int) (records []byte, err error) {
	status := n.Status()
	if !status.Master {
		records, err = readPeer(ctx, &n.cfg, status, status.Role.MasterAddr, offset, limit)
		if err == nil {
			return records, nil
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
	return nil, cmp.Or(err, errors.New("there is no other replica"))
}

// ReadFromMaster fetches records for the repair of a store that does not open, and so has no Node.
// It uses Cluster, Group, EpochFile, HAAddr and Dial of cfg.
func ReadFromMaster(ctx context.Context, cfg Config, fsys vfs.FS, role Role, offset int64, limit int) ([]byte, error) {
	text, err := fsys.ReadFile(cfg.EpochFile)
	if err != nil {
		return nil, err
	}
	epochs, err := DecodeEpochs(text)
	if err != nil {
		return nil, err
	}
	if cfg.Dial == nil {
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	return readPeer(ctx, &cfg, Status{Role: role, Epochs: epochs}, role.MasterAddr, offset, limit)
}

// readPeer fetches records from a broker, provided that both logs have the same history there.
func readPeer(ctx context.Context, cfg *Config, status Status, addr string, offset int64, limit int) ([]byte, error) {
	role := status.Role
	part, end := status.Epochs.At(offset)
	// Bytes from before the first epoch are known to match only once the logs are aligned.
	if role.Master == 0 || part.Epoch == 0 && !status.aligned() {
		return nil, errors.New("this broker does not follow a master")
	}
	q := readRequest{cfg.Cluster, cfg.Group, offset, int32(min(int64(limit), end-offset))}
	frame, err := exchange(ctx, cfg, addr, q.encode())
	if err != nil {
		return nil, fmt.Errorf("%s does not answer, or needs an upgrade: %w", addr, err)
	}
	if r := (reading{b: frame}); r.u8() == kindRefusal {
		return nil, fmt.Errorf("%s refuses: %s", addr, r.text())
	}
	var d data
	if err := d.decode(frame); err != nil {
		return nil, err
	}
	if d.Epoch != role.Epoch || d.Part.Epoch != part.Epoch || d.Offset != offset {
		return nil, fmt.Errorf("%w: the log of %s has a different history at offset %d", errEpoch, addr, offset)
	}
	return d.Body, nil
}

// exchange sends one frame to a broker's replication port and returns the answer.
func exchange(ctx context.Context, cfg *Config, broker string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	addr, err := cfg.HAAddr(ctx, broker)
	if err != nil {
		return nil, err
	}
	nc, err := cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = nc.Close() }) // The deferred cancel runs it at the latest.
	if _, err := nc.Write(request); err != nil {
		return nil, err
	}
	return readFrame(nc, nil, maxData)
}
