package snapshot

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/projection"
)

const base = parttest.SegmentSize

// blob is the state of a projection.
type blob struct {
	projection.State
	data []byte
}

func (b *blob) Level() format.Level      { return format.Level2 }
func (b *blob) Encode(dst []byte) []byte { return append(dst, b.data...) }

func (b *blob) Decode(data []byte) error {
	b.data = data
	return nil
}

// written returns a snapshot of a store with an expired queue and a projection.
func written(t testing.TB, name string, data []byte) []byte {
	content := &blob{}
	d := parttest.New(t, projection.InMemory(name, content))
	content.data = data
	parttest.Fill(t, d, base)
	check.NoError(t, d.Queues.Preset("Expired", 3, 7, units.Unknown))
	var out bytes.Buffer
	check.Must(Write(&out, d, base))
	return out.Bytes()
}

func TestSnapshotSuitsAReplicaThatKnowsItsProjections(t *testing.T) {
	old, data := &blob{}, bytes.Repeat([]byte("several chunks"), 10_000)
	replica := parttest.New(t, projection.InMemory("old", old))
	_, err := Check(bytes.NewReader(written(t, "new", data)), replica)
	check.Equal(t, "an unknown projection is refused", errors.Is(err, ErrUnusable), true)

	good := written(t, "old", data)
	check.Equal(t, "base", check.Must(Check(bytes.NewReader(good), replica)), base)
	applied := check.Must(Install(bytes.NewReader(good), replica))
	check.Equal(t, "offset of the projection", replica.Projections.Find("old").From, applied)
	check.Equal(t, "the projection has arrived", bytes.Equal(old.data, data), true)
	check.Equal(t, "end of the expired queue", replica.Queues.Get("Expired", 3).Max(), 7)
}

func TestEveryByteIsChecked(t *testing.T) {
	good, replica := written(t, "old", []byte("x")), parttest.New(t, projection.InMemory("old", &blob{}))
	for i := range good {
		flipped := bytes.Clone(good)
		flipped[i] ^= 0x10
		for _, bad := range [][]byte{flipped, good[:i]} {
			if _, err := Check(bytes.NewReader(bad), replica); !errors.Is(err, ErrUnusable) {
				t.Fatalf("byte %d of %d: %v", i, len(bad), err)
			}
		}
	}
}

func TestQueueEntryKeepsItsFormat(t *testing.T) {
	d := parttest.New(t)
	check.NoError(t, d.Queues.Preset("Q", 3, 7, units.Unknown))
	want := fmt.Sprintf("%x%016x0001%x%08x%016x%016x%08x%016x0000", "castorsn", 0, "Q", 3, 7, 0, units.Unknown.Size, 0)
	got := EncodeQueueEnds(d.Queues)
	check.Equal(t, "the bytes before the checksum", hex.EncodeToString(got[:len(got)-4]), want)
}

func FuzzSnapshot(f *testing.F) {
	f.Add(written(f, "old", []byte("x")))
	replica := parttest.New(f, projection.InMemory("old", &blob{}))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := Check(bytes.NewReader(b), replica)
		if !errors.Is(err, ErrUnusable) && (err != nil || got < 0 || got%base != 0) {
			t.Fatal(got, err)
		}
	})
}
