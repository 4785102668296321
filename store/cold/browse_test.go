package cold

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

const browsedKey = "c/g/00000000000000000000-x"

// objectOfRecords returns an object of ten records of about 100 KB, the third being a hole.
func objectOfRecords(t testing.TB) (data []byte, offsets []int64) {
	b, log := newBuilder(browsedKey, 0, 1<<30), []byte(nil)
	for i := range 10 {
		at := int64(len(log))
		record := encodeRecord(t, at, bytes.Repeat([]byte{byte(i)}, 100_000))
		if log = append(log, record...); i == 2 {
			_ = b.addHole(Hole{at, int64(len(log))})
			continue
		}
		b.AddRecord(record, 1)
		offsets = append(offsets, at)
	}
	b.AddEntry(&sampleEntry)
	o := b.finish(bytes.NewReader(log))
	data, err := io.ReadAll(io.NewSectionReader(o, 0, o.ObjectBytes()))
	if err != nil {
		t.Fatal(err)
	}
	return data, offsets
}

func browse(t *testing.T, data []byte) (offsets []int64, err error) {
	bucket, o := objstoretest.NewMem(), objstore.Object{Key: browsedKey, Size: int64(len(data))}
	if err := bucket.Put(t.Context(), o.Key, bytes.NewReader(data), o.Size); err != nil {
		t.Fatal(err)
	}
	err = EachRecord(t.Context(), bucket, o, func(v *message.View) error {
		offsets = append(offsets, v.PhyOffset())
		return nil
	})
	return offsets, err
}

func TestRecordsAreFoundWithoutACatalog(t *testing.T) {
	data, all := objectOfRecords(t)
	flipped := bytes.Clone(data)
	flipped[frameSize+1] ^= 1
	for name, c := range map[string]struct {
		data []byte
		want []int64
		err  error
	}{
		"intact":           {data, all, nil},
		"flipped":          {flipped, slices.Concat(all[:2], all[5:]), ErrCorrupt},
		"cut":              {data[:2*frameSize+100], all[:4], ErrCorrupt},
		"cut in a trailer": {data[:2*frameSize+2], all[:4], ErrCorrupt},
		"empty":            {nil, nil, ErrCorrupt},
	} {
		if got, err := browse(t, c.data); !slices.Equal(got, c.want) || !errors.Is(err, c.err) {
			t.Errorf("%s: %v, want %v: %v", name, got, c.want, err)
		}
	}
}

// badSectors serves an object whose bytes in [from, to) cannot be read.
type badSectors struct {
	objstore.Store
	data     []byte
	from, to int64
	gets     int
}

func (b *badSectors) Get(_ context.Context, _ string, offset, n int64) (io.ReadCloser, error) {
	if b.gets++; offset >= b.to {
		return io.NopCloser(bytes.NewReader(b.data[offset:][:n])), nil
	}
	before := bytes.NewReader(b.data[offset:max(offset, b.from)])
	return io.NopCloser(io.MultiReader(before, iotest.ErrReader(syscall.EIO))), nil
}

func TestRecordsAreFoundBehindABadSector(t *testing.T) {
	data, all := objectOfRecords(t)
	var got []int64
	note := func(v *message.View) error { got = append(got, v.PhyOffset()); return nil }
	disk := &badSectors{data: data, from: frameSize + 1, to: frameSize + 2}
	err := EachRecord(t.Context(), disk, objstore.Object{Key: browsedKey, Size: int64(len(data))}, note)
	if want := slices.Concat(all[:2], all[5:]); !slices.Equal(got, want) || !errors.Is(err, syscall.EIO) {
		t.Errorf("%v, want %v: %v", got, want, err)
	}
	disk = &badSectors{data: make([]byte, 20*frameSize), to: 20 * frameSize}
	err = EachRecord(t.Context(), disk, objstore.Object{Key: browsedKey, Size: disk.to}, note)
	if disk.gets != maxFailedBlocks || !errors.Is(err, syscall.EIO) {
		t.Errorf("an object without a readable block took %d requests: %v", disk.gets, err)
	}
}

func FuzzRecordScanner(f *testing.F) {
	f.Add(encodeRecord(f, 0, []byte("body")), 50)
	f.Fuzz(func(t *testing.T, data []byte, cut int) {
		var end int64
		r := recordScanner{visit: func(v *message.View) error {
			if v.PhyOffset() < end || !bytes.HasPrefix(data[v.PhyOffset():], v.Bytes()) {
				t.Fatalf("a record at %d follows one that ends at %d", v.PhyOffset(), end)
			}
			end = v.PhyOffset() + int64(v.Size())
			return nil
		}}
		cut = min(max(cut, 0), len(data))
		for i, piece := range [][]byte{data[:cut], data[cut:]} {
			r.data = append(r.data, piece...)
			_ = r.scan(i == 1)
		}
	})
}

func encodeRecord(t testing.TB, at int64, body []byte) []byte {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	d := message.Draft{Topic: "T", BornHost: host, StoreHost: host, Body: body}
	if err := d.Prepare(); err != nil {
		t.Fatal(err)
	}
	return d.Encode(nil, 0, at, 1)
}
