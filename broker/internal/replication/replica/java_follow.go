package replica

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/event"
)

// JavaMaster describes a master that runs Apache RocketMQ.
type JavaMaster struct {
	Min, End int64 // The extent of its log.
	// CopyMetadata runs while the log is being followed, and returns soon after ctx ends.
	CopyMetadata func(ctx context.Context)
}

// javaSink appends a Java master's log to the local one, over one connection.
type javaSink struct {
	*sink
	wire    javaWire
	epochs  Epochs // The master's.
	next    int64  // The offset of the next byte on the wire.
	partial []byte // The bytes received after the end of the log.
	ends    boundaries
}

// followJava is follow for a Java master. It returns false if the master is another kind.
func (k *sink) followJava(ctx context.Context, haAddr string) (isJava bool, _ error) {
	if k.n.cfg.InspectJava == nil {
		return false, nil
	}
	limited, cancel := context.WithTimeout(ctx, javaSilence)
	defer cancel()
	master, err := k.n.cfg.InspectJava(limited, k.role.MasterAddr)
	if master == nil {
		return err != nil, err
	}
	if k.n.suspended() {
		return true, errors.New("this store is damaged and a Java master cannot repair it: empty the store")
	}
	nc, err := k.n.cfg.DialJava(limited, haAddr)
	if err != nil {
		return true, err
	}
	var copying sync.WaitGroup
	defer copying.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(ctx, func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(javaSilence))
	j := &javaSink{sink: k}
	j.wire = javaWire{Reader: bufio.NewReaderSize(nc, batchBytes), Writer: nc, controlled: k.role.Epoch != fixedEpoch}
	if err := j.begin(master); err != nil {
		return true, err
	}
	k.n.store.Pins.FollowsJava.Store(true)
	k.n.log.Info("following a Java master", zap.String("address", haAddr), zap.Int64("offset", k.n.store.Log.End()))
	copying.Go(func() { master.CopyMetadata(ctx) })
	return true, j.receive(nc, haAddr)
}

// begin aligns the logs and asks for the data.
func (j *javaSink) begin(master *JavaMaster) (err error) {
	n, log := j.n, j.n.store.Log
	// The classic protocol has no epochs, so the end of the log is fetched again and compared.
	overlap := int64(tailBytes)
	j.epochs = n.Status().Epochs
	if j.wire.controlled {
		j.epochs, master.End, err = j.wire.handshake(n.cfg.ID(), n.cfg.Learner)
		if err != nil {
			return fmt.Errorf("handshake with the Java master: %w", err)
		}
		overlap = 0
	}
	if err := j.alignWith(master); err != nil {
		return err
	}
	if err := n.store.DeferJavaImport(); err != nil {
		return err
	}
	j.ends.add(log.End())
	j.next = max(log.End()-max(overlap, n.suspectBytes()), log.Min(), master.Min)
	// A classic master answers offset 0 with its last segment only. The first byte of a log is 0,
	// unless its first record has 16 MiB or more.
	if j.next == 0 && master.End > 0 && !j.wire.controlled {
		if err := j.take([]byte{0}); err != nil {
			return err
		}
	}
	return j.wire.ack(j.next)
}

// alignWith makes the decisions that a master of this package makes in its welcome.
func (j *javaSink) alignWith(master *JavaMaster) error {
	for {
		h, err := j.n.hello(j.role)
		if err != nil {
			return err
		}
		w := welcome{Min: master.Min, End: master.End}
		w.judge(h, j.epochs, 0, j.n.sumOf) // The tail is compared in take.
		if w.Verdict == begin {
			return nil
		}
		l := j.n.compare(h, &w, &Role{})
		step, err := l.align()
		if err != nil {
			return err
		}
		// A Java master serves no single records, so it cannot give the proof that the guard asks for.
		if step == stepStartOver && !l.Void && max(l.Min, l.MasterMin) <= l.Common && l.Common < l.Confirmed {
			return fmt.Errorf("%w: its log diverges from the master's at %d, but was acknowledged up to %d",
				errStay, l.Common, l.Confirmed)
		}
		if step == stepStartOver {
			j.n.log.Warn("local CommitLog cannot be continued; copying the Java master's from its beginning",
				event.ReplicaCopying.Field(), zap.Int64("offset", master.Min))
			if err := j.n.store.Reset(master.Min); err != nil {
				return err
			}
			return j.n.saveEpochs(j.epochs.Cut(master.Min))
		}
		if err := j.n.truncate(l.Common, h.End, w.LastEpoch, "the Java master lacks these records"); err != nil {
			return err
		}
	}
}

// receive appends and acknowledges frames until the connection ends.
func (j *javaSink) receive(nc net.Conn, addr string) error {
	l := &link{addr: addr} // For Status and Hears only.
	j.n.link.Store(l)
	defer j.n.link.Store(nil)
	for {
		now := time.Now()
		l.read.Store(now.UnixMilli())
		l.sent.Store(now.UnixMilli())
		_ = nc.SetDeadline(now.Add(javaSilence))
		d, err := j.wire.data()
		if err != nil {
			return err
		}
		if len(d.Body) > 0 && d.Offset != j.next {
			return fmt.Errorf("this replica drops the connection and reconnects: the Java master sends offset %d "+
				"instead of %d", d.Offset, j.next)
		}
		if d.Part.Epoch > j.epochs.Last() { // The label may precede the epoch's first byte.
			j.epochs = j.epochs.Begin(d.Part.Epoch, d.Part.Start)
		}
		if err := j.take(d.Body); err != nil {
			return err
		}
		if err := j.wire.ack(min(j.next, j.n.store.Log.End())); err != nil {
			return err
		}
		j.n.confirmTo(j.ends.floor(d.Confirm))
	}
}

// take compares the bytes that the log already has, and appends the records that are complete.
func (j *javaSink) take(b []byte) error {
	log := j.n.store.Log
	known := int(min(int64(len(b)), max(log.End()-j.next, 0)))
	if err := j.compareKnown(b[:known]); err != nil {
		return err
	}
	j.next += int64(len(b))
	j.partial = append(j.partial, b[known:]...)
	for {
		at := log.End()
		part, epochEnd := j.epochs.At(at)
		inEpoch := j.partial[:min(int64(len(j.partial)), epochEnd-at)]
		size, err := wholeRecords(inEpoch, log.SegmentSize()-at%log.SegmentSize())
		switch {
		case err != nil:
			return err
		case size == 0 && len(inEpoch) < len(j.partial):
			return fmt.Errorf("%w: an epoch begins at %d, inside a record", errFrame, epochEnd)
		case size == 0:
			return nil
		}
		if err := j.append(&data{Part: part, Offset: at, Body: j.partial[:size]}); err != nil {
			return err
		}
		j.partial = append(j.partial[:0], j.partial[size:]...)
	}
}

func (j *javaSink) compareKnown(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	log := j.n.store.Log
	own, err := log.AppendRange(nil, j.next, len(b))
	if err != nil {
		return err
	}
	end := j.next + int64(len(b))
	if end%log.SegmentSize() == 0 { // Java leaves arbitrary bytes after a blank record.
		own = bytes.TrimRight(own, "\x00")
	}
	if !bytes.HasPrefix(b, own) {
		return fmt.Errorf("%w: its log differs from the Java master's after offset %d; empty this store to copy it",
			errStay, j.next)
	}
	if end == log.End() {
		return j.n.store.SetSound()
	}
	return nil
}

func (j *javaSink) append(d *data) error {
	log := j.n.store.Log
	if err := j.n.appendFrame(d); err != nil {
		return err
	}
	j.ends.add(log.Appended())
	if err := log.Write(); err != nil || !j.n.cfg.SyncFlush() {
		return err
	}
	return log.Flush()
}
