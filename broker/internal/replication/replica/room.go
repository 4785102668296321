package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"net"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/projection/pins"
)

// A follower tells its master what its retention needs (package pins): at an interval, and at
// once when it waits for a pin. It uses a connection of its own, because a follower with a full disk
// cannot keep its link.
//
// The answer is the floor, below which the master needs no record. Pinned records below the floor
// have confirmed copies, so a follower that is short of room deletes up to there even if it has not
// yet received those. A master below its minimum can confirm no copies. It therefore gives a
// follower outside the set a waiver, with which that deletes pinned records. Its store is then
// marked, and its election reports are partial, until the copies arrive.
//
//	room   magic u32, epoch i32, replica, capacity, start, below, limit, stop i64,
//	       cluster, group: length u8, bytes, digests
//	floor  floor, waiver i64 (see pins.Board), digests, CRC-32C from the kind on u32
//
// A follower that is short of space sends the kind short, which has that offset after stop. Its answer has
// the kind spare, with that offset after the waiver. Both need a master that supports format level 8.
//
// The follower sends its own digests (digest.Append), and gets those of the other replicas.
const (
	kindRoom  byte = 36
	kindFloor byte = 37
	kindShort byte = 38
	kindSpare byte = 39

	// The pause between two reports starts at firstReportPause, and doubles while nothing changes.
	firstReportPause = pins.ReportPause
)

// roomReport tells the master of an epoch what the retention of a follower needs.
type roomReport struct {
	Cluster, Group string
	Epoch          int32
	ID             int64
	pins.Room
	Digests []digest.Report // There is at most one.
}

func (q *roomReport) encode() []byte {
	be := binary.BigEndian
	b := be.AppendUint32(be.AppendUint32([]byte{0, 0, 0, 0, kindRoom}, magic), uint32(q.Epoch))
	for _, v := range []int64{q.ID, q.Capacity, q.Start, q.Below, q.Limit, q.Stop} {
		b = be.AppendUint64(b, uint64(v))
	}
	if q.Short > 0 {
		b[4] = kindShort
		b = be.AppendUint64(b, uint64(q.Short))
	}
	return closeFrame(digest.Append(appendText(appendText(b, q.Cluster), q.Group), q.Digests...))
}

func (q *roomReport) decode(b []byte) error {
	r := reading{b: b}
	kind := r.u8()
	isReport := kind == kindRoom || kind == kindShort
	if !isReport || r.u32() != magic {
		return errStranger
	}
	q.Epoch = r.i32()
	q.ID = r.i64()
	q.Room = pins.Room{Capacity: r.i64(), Start: r.i64(), Below: r.i64(), Limit: r.i64(), Stop: r.i64()}
	if kind == kindShort {
		q.Short = r.i64()
	}
	q.Cluster = r.text()
	q.Group = r.text()
	if !q.Valid() || (kind == kindShort) != (q.Short > 0) {
		return errFrame
	}
	var err error
	q.Digests, err = digest.Decode(r.take(len(r.b)))
	if err != nil || len(q.Digests) > 1 {
		return errFrame
	}
	return r.end()
}

// floorAnswer is the answer to a roomReport.
type floorAnswer struct {
	Floor, Waiver int64
	Spare         int64 // It is 0 unless the follower is short of space.
	Digests       []digest.Report
}

func (a *floorAnswer) encode() []byte {
	be := binary.BigEndian
	b := be.AppendUint64(be.AppendUint64([]byte{0, 0, 0, 0, kindFloor}, uint64(a.Floor)), uint64(a.Waiver))
	if a.Spare != 0 {
		b[4] = kindSpare
		b = be.AppendUint64(b, uint64(a.Spare))
	}
	b = digest.Append(b, a.Digests...)
	return closeFrame(be.AppendUint32(b, crc32.Checksum(b[4:], castagnoli)))
}

func decodeFloor(b []byte) (floorAnswer, error) {
	r := reading{b: b}
	kind := r.u8()
	floor := r.i64()
	waiver := r.i64()
	var spare int64
	if kind == kindSpare {
		kind = kindFloor
		spare = r.i64()
	}
	digests, err := digest.Decode(r.take(max(0, len(r.b)-crc32.Size)))
	sum := r.u32()
	if err != nil || r.end() != nil || kind != kindFloor || sum != crc32.Checksum(b[:len(b)-crc32.Size], castagnoli) {
		return floorAnswer{}, errFrame
	}
	return floorAnswer{Floor: floor, Waiver: waiver, Spare: spare, Digests: digests}, nil
}

// serveRoom records a follower's report and answers with the floor.
func (n *Node) serveRoom(nc net.Conn, request []byte) error {
	var q roomReport
	if err := q.decode(request); err != nil {
		return err
	}
	answer := floorAnswer{Floor: n.store.Pins.Floor.Load()} // It is read first, so that it is a floor of this master.
	if q.Short > 0 {
		answer.Spare = n.store.Pins.Spare.Load()
	}
	status := n.Status()
	switch {
	case q.Cluster != n.cfg.Cluster || q.Group != n.cfg.Group:
		return errStranger
	case !status.Master || q.Epoch != status.Role.Epoch:
		return nil // The follower learns of the new master from the controllers.
	case q.Below > min(q.Start+n.store.Log.SegmentSize(), n.store.Log.End()):
		return errors.New("a replica's disk report asks to delete more than one CommitLog segment at once")
	}
	member, minimum := n.standing(q.ID)
	n.store.Pins.PostFollower(q.ID, q.Room, member, minimum-1)
	// Only an election by reports passes over a replica that is incomplete.
	if !member && !status.Enough && !status.Role.Rule.IsZero() {
		answer.Waiver = n.store.Confirmed()
	}
	if len(q.Digests) > 0 {
		answer.Digests = n.exchangeDigests(q.ID, q.Digests[0])
	}
	_ = nc.SetDeadline(time.Now().Add(readTimeout))
	_, err := nc.Write(answer.encode())
	return err
}

// standing reports whether a follower is in this master's SyncStateSet, and returns the least size
// at which that set confirms records.
func (n *Node) standing(id int64) (member bool, minimum int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch l := n.leader; {
	case l == nil:
		return false, 0
	case l.quorum != nil:
		return l.peers[id] != nil && l.quorum.inSync(id, l.peers[id]), l.quorum.MinCopies
	}
	set, _ := n.leader.Set()
	return slices.Contains(set, id), max(n.leader.MinInSync, n.leader.minZones)
}

// startReports is called once the log is aligned with the master's. The reports outlast the link.
func (k *sink) startReports(ctx context.Context) {
	k.n.store.Pins.FollowsJava.Store(false)
	k.n.store.Pins.Retention.Send() // A snapshot may have moved the start of the log.
	if k.reports == nil {
		k.reports = lifecycle.New(ctx)
		grantsSpace := k.levels.Max >= format.Level8
		k.reports.Go("room", func(ctx context.Context) error { return k.reportRoom(ctx, grantsSpace) })
	}
}

func (k *sink) stopReports() {
	if k.reports != nil {
		_ = k.reports.Stop() // reportRoom does not fail.
		k.reports = nil
	}
}

// reportRoom keeps the master informed until ctx ends. While retention waits for a pin, it also
// starts the passes that notice when the pin is lifted.
func (k *sink) reportRoom(ctx context.Context, grantsSpace bool) error {
	board := k.n.store.Pins
	defer board.MasterFloor.Store(0)
	defer board.Waiver.Store(0)
	defer board.Spare.Store(0)
	board.AskColdStart.Store(new(k.coldStart))
	defer board.AskColdStart.Store(nil)
	var last pins.Room
	pause := firstReportPause
	for sleep(ctx, firstReportPause) == nil {
		q := roomReport{k.n.cfg.Cluster, k.n.cfg.Group, k.role.Epoch, k.n.cfg.ID(), board.Local(), nil}
		if !grantsSpace {
			q.Short = 0
		}
		own, _ := k.n.store.Digests.Own()
		q.Digests = []digest.Report{own}
		if frame, err := exchange(ctx, &k.n.cfg, k.role.MasterAddr, q.encode()); err == nil {
			answer, _ := decodeFloor(frame) // The link reports a master that does not work.
			board.MasterFloor.Store(answer.Floor)
			board.Waiver.Store(answer.Waiver)
			if board.Spare.Swap(answer.Spare) < answer.Spare {
				board.Retention.Send()
			}
			k.n.compareDigests(answer.Digests)
		} else {
			board.Waiver.Store(0) // This replica may be needed as it is.
		}
		switch {
		case q.Below == 0 && q.Limit > k.n.store.Log.End() && q.Short <= board.Spare.Load():
			pause = pins.ReportInterval
		case q.Below != last.Below || q.Short != last.Short:
			pause = firstReportPause
			board.Retention.Send()
		default:
			pause = min(2*pause, pins.ReportInterval)
			board.Retention.Send()
		}
		last = q.Room
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
		case <-board.Report:
		case <-timer.C:
		}
		timer.Stop()
	}
	return nil
}
