package replica

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/message"
)

// FirstJavaID is the lowest id given to a Java slave, whose protocol does not carry its brokerId.
const FirstJavaID = 1_000_001

// javaSource sends the log to a Java slave. Its source stays busy, so only this type writes.
type javaSource struct {
	*source
	endsMu sync.Mutex
	ends   boundaries

	// A Java slave stores whatever it gets, so sendFrom sends nothing above verified.
	verified int64 // A record boundary.
	verifier cutter
}

// isJavaSlave reports whether a connection begins with an offset, where Java slaves are allowed.
// The frames of this package have the magic number there.
func (s *source) isJavaSlave(r *bufio.Reader) bool {
	if !s.n.cfg.AcceptJava {
		return false
	}
	_ = s.nc.SetDeadline(time.Now().Add(javaSilence)) // The first report can take 5 s.
	b, err := r.Peek(javaAckSize)
	return err == nil && b[0] == 0 && binary.BigEndian.Uint32(b[4:])&0xFFFFFF != magic>>8
}

// serveJava replicates in the classic protocol until the connection or ctx ends.
func (s *source) serveJava(ctx context.Context, r io.Reader) error {
	log := s.n.store.Log
	var from int64
	if err := binary.Read(r, binary.BigEndian, &from); err != nil {
		return err
	}
	if from == 0 { // A Java master would send only its last segment.
		from = log.Min()
	}
	s.needs.Store(from)
	if from < log.Min() || from > log.End() {
		return fmt.Errorf("a Java slave's CommitLog ends at %d, outside this master's: empty the slave's store", from)
	}
	j := &javaSource{source: s}
	j.ends.passed = from
	if from < log.End() { // It may lie inside a record.
		j.ends.passed -= from % log.SegmentSize()
	}
	j.chooseID()
	if !s.n.attach(s, &hello{ID: s.id, End: j.ends.passed}) {
		return errEpoch
	}
	defer s.n.detach(s)
	s.n.log.Info("a Java slave attached", zap.String("from", s.addr), zap.Int64("offset", from))
	g := lifecycle.New(ctx)
	context.AfterFunc(g.Context(), s.close)
	g.Go("send", func(ctx context.Context) error { return j.sendFrom(ctx, from) })
	g.Go("receive", func(context.Context) error { return j.readAcks(r) })
	<-g.Context().Done()
	return g.Stop()
}

// chooseID takes the lowest id that no other Java slave has.
func (j *javaSource) chooseID() {
	j.n.mu.Lock()
	defer j.n.mu.Unlock()
	var taken []int64
	for other := range j.n.holders {
		if other.java {
			taken = append(taken, other.id)
		}
	}
	j.id = FirstJavaID
	for slices.Contains(taken, j.id) {
		j.id++
	}
	j.java = true
	j.epoch = fixedEpoch
}

func (j *javaSource) sendFrom(ctx context.Context, at int64) (err error) {
	log := j.n.store.Log
	heartbeat := time.NewTicker(keepAlive)
	defer heartbeat.Stop()
	var frame []byte
	var limiter pace
	j.beginVerifying(at)
	for err == nil {
		end := log.End()
		if at == end {
			select {
			case <-ctx.Done():
				return nil
			case <-j.wanted:
				continue
			case <-heartbeat.C:
			}
		}
		end = min(end, at-at%log.SegmentSize()+log.SegmentSize())
		size := min(end-at, batchBytes)
		frame = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(frame[:0], uint64(at)), uint32(size))
		if size > 0 {
			if err := j.verifyTo(at + size); err != nil {
				return err
			}
			j.endsMu.Lock()
			j.ends.add(end)
			j.endsMu.Unlock()
			if frame, err = log.AppendRange(frame, at, int(size)); err != nil {
				return err
			}
		}
		at += size
		j.needs.Store(at)
		j.n.sent.Add(size)
		_ = j.nc.SetWriteDeadline(time.Now().Add(javaSilence))
		if _, err = j.nc.Write(frame); err == nil && log.End()-at > far {
			err = sleep(ctx, limiter.pause(size, j.n.cfg.MaxRate(), time.Now()))
		}
	}
	return err
}

// beginVerifying finds the record in which a slave's log ends. Behind damage it finds the damaged one.
func (j *javaSource) beginVerifying(at int64) {
	log := j.n.store.Log
	j.verified = at
	j.verifier = cutter{n: j.n}
	if at == log.End() {
		return
	}
	if _, err := log.Record(at, nil, new(message.View)); err != nil {
		// verifyTo meets the error of the scan again, and reports it.
		j.verified, _ = log.Scan(at-at%log.SegmentSize(), at, func(int64, *message.View) error { return nil })
	}
}

// verifyTo verifies the records that begin below an offset, and notes their damage.
func (j *javaSource) verifyTo(offset int64) error {
	for j.verified < min(offset, j.n.store.Log.End()) {
		p, err := j.verifier.cut(j.epoch, j.verified, batchBytes)
		if err != nil {
			return err
		}
		j.verified = p.to
	}
	return nil
}

func (j *javaSource) readAcks(r io.Reader) error {
	for {
		_ = j.nc.SetReadDeadline(time.Now().Add(javaSilence))
		var acked int64
		if err := binary.Read(r, binary.BigEndian, &acked); err != nil {
			return err
		}
		if acked > j.needs.Load() {
			return fmt.Errorf("a Java slave acknowledges offset %d, which it was not sent", acked)
		}
		j.endsMu.Lock()
		acked = j.ends.floor(acked)
		j.endsMu.Unlock()
		moved, err := j.n.recordAck(j.source, &ack{End: acked})
		if err != nil {
			return err
		}
		if moved {
			j.n.store.Advance()
		}
	}
}
