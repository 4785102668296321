package tablefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTallyNoticesLostAndOutdatedRows(t *testing.T) {
	for _, harm := range []func(*Tally) error{
		func(l *Tally) error { return l.rows.Delete([]byte("key")) },
		func(l *Tally) error { return l.rows.Put([]byte("key"), Seal([]byte("older"))) },
	} {
		f := oldFile(t)
		check.NoError(t, f.UpdateTally(nil, harm))
		_, err := content(f.View)
		fails(t, f, err, ErrDamaged)
	}
}

func TestRanges(t *testing.T) {
	f := fileIn(t, t.TempDir())
	check.NoError(t, f.Open(nothing))
	check.NoError(t, f.Update(func(tx *Tx) error {
		b := check.Must(Buckets(tx, "b"))[0]
		for i := range int64(8) {
			check.NoError(t, b.Put(Numbers(i/2, i), []byte{byte(i)}))
		}
		check.NoError(t, DeleteRange(b, 1, 3))
		for want, prefix := range map[string][]byte{"[1 6 7]": nil, "[1]": Numbers[int64](0)} {
			var got []byte
			for _, value := range Scan(b, Numbers[int64](0, 1), prefix) {
				got = append(got, value...)
			}
			check.Equal(t, "rows", fmt.Sprintf("%d", got), want)
		}
		return nil
	}))
}

func TestFrames(t *testing.T) {
	var stream bytes.Buffer
	frame := bytes.Repeat([]byte("abc"), 100_000)
	check.NoError(t, WriteFrames(&stream, frame))
	read := func(n, limit int) ([]byte, error) {
		return ReadFrame(bufio.NewReader(bytes.NewReader(stream.Bytes()[:n])), uint64(limit))
	}
	check.Equal(t, "whole", bytes.Equal(check.Must(read(stream.Len(), len(frame))), frame), true)
	_, err := read(stream.Len(), len(frame)-1)
	check.Equal(t, "too long", fmt.Sprint(err),
		"cannot install the copy of a broker's store: a snapshot frame states 300000 bytes, and the limit is 299999")
	for _, n := range []int{0, 1, 3, 100} {
		part, err := read(n, len(frame))
		check.Equal(t, "cut", errors.Is(err, io.ErrUnexpectedEOF), true)
		check.Equal(t, "the stated length is allocated", cap(part) >= len(frame), false)
	}
}

func TestCheckpointFile(t *testing.T) {
	f := fileIn(t, t.TempDir())
	data := append(make([]byte, CheckpointHeader), "rows"...)
	check.NoError(t, WriteCheckpoint(vfs.OS{}, f.Path, 7, data))
	applied, rows, err := ReadCheckpoint(vfs.OS{}, f.Path)
	check.Equal(t, "read", fmt.Sprintf("%d %s %v", applied, rows, err), "7 rows <nil>")
	for _, damaged := range [][]byte{nil, Seal(nil), data[:len(data)-1]} {
		check.NoError(t, os.WriteFile(f.Path, damaged, 0o600))
		_, _, err := ReadCheckpoint(vfs.OS{}, f.Path)
		fails(t, f, err, ErrDamaged)
	}
}
