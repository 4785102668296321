package replica

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"

	"github.com/castor-mq/castor/message"
)

func TestWholeRecordsAtEveryCut(t *testing.T) {
	const room = 300
	segment := bytes.Repeat([]byte{0xFF}, room)
	binary.BigEndian.PutUint32(segment, 100)
	binary.BigEndian.PutUint32(segment[100:], 100)
	message.PutBlank(segment[200:], 100)
	for cut := range room + 1 {
		if n, err := wholeRecords(segment[:cut], room); n != cut/100*100 || err != nil {
			t.Fatalf("%d of %d bytes are whole: %v", n, cut, err)
		}
	}
	if bytes.IndexByte(segment[200+message.BlankSize:], 0xFF) >= 0 {
		t.Error("the bytes after the blank record were not cleared")
	}
	if _, err := wholeRecords(segment, 2*room); err == nil {
		t.Error("a segment of another size was accepted")
	}
}

func TestBoundariesRoundDown(t *testing.T) {
	var b boundaries
	b.add(100)
	b.add(250)
	for _, step := range [][2]int64{{99, 0}, {249, 100}, {-1, 100}, {900, 250}} {
		if got := b.floor(step[0]); got != step[1] {
			t.Errorf("floor(%d) = %d, want %d", step[0], got, step[1])
		}
	}
}

func FuzzJavaWire(f *testing.F) {
	f.Add([]byte{11: 8, 15: 8, 19: 0}, false)
	f.Add([]byte{3: javaHandshake, 7: javaEpochSize, 23: 1, 35: javaTransfer, 67: 0}, true)
	f.Fuzz(func(t *testing.T, stream []byte, controlled bool) {
		w := javaWire{Reader: bytes.NewReader(stream), Writer: io.Discard, controlled: controlled}
		if controlled {
			epochs, _, _ := w.handshake(1, false)
			if _, err := DecodeEpochs(epochs.Encode()); err != nil {
				t.Fatalf("accepted epochs that cannot be stored: %v", err)
			}
		}
		for d, err := w.data(); err == nil; d, err = w.data() {
			if n, _ := wholeRecords(d.Body, 64); n > min(len(d.Body), 64) {
				t.Fatalf("%d of %d bytes are whole", n, len(d.Body))
			}
		}
	})
}
