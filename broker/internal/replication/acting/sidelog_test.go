package acting

import (
	"bytes"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// twoEntries returns a side log with two entries of equal size.
func twoEntries(t testing.TB) []byte {
	host, path := netip.MustParseAddrPort("127.0.0.1:1"), filepath.Join(t.TempDir(), sideLogFile)
	v, err := encode(&message.Draft{Topic: "T", BornHost: host, StoreHost: host, Body: []byte("text")}, 1)
	check.NoError(t, err)
	l, err := openSideLog(vfs.OS{}, path)
	check.NoError(t, err)
	_, err = l.append(entry{kindWaiting, v}, entry{kindProgress, v})
	check.NoError(t, err)
	check.NoError(t, l.file.Close())
	data, err := os.ReadFile(path)
	check.NoError(t, err)
	return data
}

func intactBytes(t *testing.T, data []byte) int {
	end, err := scan(bytes.NewReader(data), 0, int64(len(data)), func(int64, entryKind, *message.View) error {
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return int(end)
}

func TestSideLogEndsBeforeACutOrDamage(t *testing.T) {
	data := twoEntries(t)
	for i := range data {
		damaged, want := bytes.Clone(data), i-i%(len(data)/2)
		damaged[i] ^= 0x10
		if cut, flipped := intactBytes(t, data[:i]), intactBytes(t, damaged); cut != want || flipped != want {
			t.Fatalf("byte %d: %d bytes after a cut and %d after damage, want %d", i, cut, flipped, want)
		}
	}
}

func TestOutboxAssertsItsInvariants(t *testing.T) {
	s, v := &Service{outbox: map[string][]int64{}}, new(message.View)
	check.NoError(t, v.Parse(twoEntries(t)[entryHead:]))
	s.enqueue(1, v)
	s.enqueue(2, v)
	check.Violates(t, "2 enters", func() { s.enqueue(2, v) })
	check.Violates(t, "2 leaves", func() { s.dequeue("T", 2) })
	s.waiting.Add(1)
	check.Violates(t, "count as waiting", func() { s.dequeue("T", 1) })
}

func FuzzSideLog(f *testing.F) {
	f.Add(twoEntries(f))
	f.Fuzz(func(t *testing.T, data []byte) {
		if n := intactBytes(t, data); intactBytes(t, data[:n]) != n {
			t.Fatal("the intact prefix is not intact")
		}
	})
}
