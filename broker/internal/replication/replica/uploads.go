package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"time"

	"github.com/castor-mq/castor/store/cold"
)

// A replica with a full disk asks which of its segments are in cold storage, over a connection of
// its own. The request has the fields of a read, and its limit counts segments.
//
//	uploads  epoch i32, the result of Store.ListUploads, CRC-32C from the kind on u32
const (
	kindListUploads byte = 34
	kindUploads     byte = 35

	maxListedUploads = 256
)

// serveUploads answers a request for the list of uploads.
func (n *Node) serveUploads(nc net.Conn, request []byte) error {
	var q readRequest
	if err := q.decodeAs(kindListUploads, request); err != nil {
		return err
	}
	list := n.store.ListUploads(q.Offset, int(min(q.Limit, maxListedUploads)))
	status := n.Status()
	if q.Cluster != n.cfg.Cluster || q.Group != n.cfg.Group || !status.Master {
		return errors.New("this broker is not the master of that broker group")
	}
	be := binary.BigEndian
	frame := append(be.AppendUint32([]byte{0, 0, 0, 0, kindUploads}, uint32(status.Role.Epoch)), list...)
	_ = nc.SetDeadline(time.Now().Add(readTimeout))
	_, err := nc.Write(closeFrame(be.AppendUint32(frame, crc32.Checksum(frame[4:], castagnoli))))
	return err
}

// adoptUploads lets retention delete the segments that the master has uploaded. The log must be
// aligned with that of the role's master.
func (n *Node) adoptUploads(ctx context.Context, role Role) error {
	status := n.store.ColdStatus()
	if !status.Catalog.Active || status.BacklogBytes == 0 {
		return nil
	}
	list, err := n.askUploads(ctx, role, status.Catalog.End, maxListedUploads)
	if err != nil {
		return err
	}
	return n.store.AdoptUploads(list)
}

// coldStart implements pins.Board.AskColdStart. The link reports a master that does not work.
func (k *sink) coldStart(ctx context.Context) (start int64, answered bool) {
	list, err := k.n.askUploads(ctx, k.role, 0, 1)
	if err != nil {
		return 0, false
	}
	listed, err := cold.DecodeCatalog(list)
	if err != nil {
		return 0, false
	}
	return listed.Start, true
}

// askUploads returns the result of Store.ListUploads on the role's master.
func (n *Node) askUploads(ctx context.Context, role Role, from int64, limit int32) ([]byte, error) {
	q := readRequest{n.cfg.Cluster, n.cfg.Group, from, limit}
	frame, err := exchange(ctx, &n.cfg, role.MasterAddr, q.encodeAs(kindListUploads))
	if err != nil {
		return nil, fmt.Errorf("ask the master which segments are in cold storage: %w", err)
	}
	const head = 5
	be := binary.BigEndian
	end := len(frame) - crc32.Size
	switch {
	case end < head || frame[0] != kindUploads || be.Uint32(frame[end:]) != crc32.Checksum(frame[:end], castagnoli):
		return nil, errFrame
	case int32(be.Uint32(frame[1:])) != role.Epoch:
		return nil, errEpoch
	}
	return frame[head:end], nil
}
