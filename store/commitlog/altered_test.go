package commitlog

import (
	"bytes"
	"errors"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
)

// sealedLog returns a log whose last record is sealed and has the edge of a sector after edge bytes.
func sealedLog(t *testing.T, edge int, body []byte) (l *Log, at int64, record []byte) {
	t.Helper()
	l, _ = newLog(t, TakesOwn)
	at, firstErr := l.Append([]Entry{{Draft: draft(2*sectorSize-edge-draft(0, 1).Size(), 1)}})
	l.cfg.Seal = true
	d := draft(0, 1)
	d.Body = body
	prepareErr := d.Prepare()
	_, err := l.Append([]Entry{{Draft: d}})
	if err := errors.Join(firstErr, prepareErr, err, l.Write()); err != nil {
		t.Fatal(err)
	}
	var v message.View
	record, err = l.Record(at, nil, &v)
	if err != nil || !v.Sealed() || l.toEdge(at) != edge {
		t.Fatalf("the second record is at %d: %v", at, err)
	}
	return l, at, record
}

func overwrite(t *testing.T, l *Log, at int64, b []byte) {
	t.Helper()
	if _, err := l.tail.file.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

func TestReplicaRefusesEveryFlippedBit(t *testing.T) {
	master, at, _ := sealedLog(t, 0, []byte("body"))
	b, _, err := master.AppendRecords(nil, 0, testSegment)
	if err != nil {
		t.Fatal(err)
	}
	replica, _ := newLog(t, TakesRaw)
	for bit := range 8 * len(b) {
		if bit/8 < int(at) && bit/8 != 100 { // The first record has a checksum for its body only.
			continue
		}
		b[bit/8] ^= 1 << (bit % 8)
		if err := replica.AppendRaw(0, b); !errors.Is(err, ErrRaw) || replica.Appended() != 0 {
			t.Fatalf("bit %d of byte %d: %v", bit%8, bit/8, err)
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
	if err := replica.AppendRaw(0, b); err != nil {
		t.Fatal(err)
	}
}

func TestFlippedBitOfASealedRecordIsNoTornWrite(t *testing.T) {
	for _, edge := range []int{22, 92, 400} { // It lies in zeros of the header or the body, or outside.
		l, at, b := sealedLog(t, edge, make([]byte, 10))
		fill(t, l, 1, nil)
		for bit := range 8 * len(b) {
			b[bit/8] ^= 1 << (bit % 8)
			overwrite(t, l, at, b)
			hole := allZero(b[:bit/8+1]) || edge < len(b) && allZero(b[min(edge, bit/8):max(edge, bit/8+1)])
			if l.altered(torn{end: at, dirty: l.End()}) == hole {
				t.Errorf("edge %d, bit %d of byte %d: want a hole: %t", edge, bit%8, bit/8, hole)
			}
			b[bit/8] ^= 1 << (bit % 8)
		}
	}
}

func TestTornSealedRecordIsNoDamage(t *testing.T) {
	for edge := range 125 {
		l, at, good := sealedLog(t, edge, []byte("\x01b\x00dy...\x04"))
		for cut := range len(good) + 1 {
			b := bytes.Clone(good)
			clear(b[min(cut, edge):max(cut, edge)])
			overwrite(t, l, at, b)
			if l.altered(torn{end: at, dirty: l.End()}) {
				t.Fatalf("zeros between %d and the edge at %d count as damage", cut, edge)
			}
		}
	}
}

func TestRecoveryReportsADamagedHeaderAfterAPowerLoss(t *testing.T) {
	for following := range 2 {
		l, at, _ := sealedLog(t, 200, make([]byte, 2*maxSearched))
		fill(t, l, following, nil)
		overwrite(t, l, at+12, []byte("garbage"))
		core, logs := observer.New(zap.ErrorLevel)
		l, err := Open(l.cfg, l.fs, clock.Real{}, zap.New(core))
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = l.Recover(Recovery{PowerLoss: true})
		_, stopped := errors.AsType[*DamageError](err)
		if stopped != (following > 0) || logs.FilterMessageSnippet("is damaged").Len() != 1-following {
			t.Errorf("with %d more records: %v, %v", following, err, logs.All())
		}
	}
}
