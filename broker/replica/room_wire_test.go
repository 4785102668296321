package replica

import (
	"bytes"
	"errors"
	"testing"

	"github.com/castor-mq/castor/internal/projection/pins"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestMasterAnswersOnlyItsOwnFollowersRoom(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.start(1)
	m := f.elect(1)
	r := f.start(2)
	for m.store.Log.End() < 3*m.store.Log.SegmentSize() {
		m.put("T", 10)
	}
	f.inSync(m, r)
	check.NoError(t, m.store.Sync())
	size, cfg := m.store.Log.SegmentSize(), &r.node.cfg
	for name, change := range map[string]func(*roomReport){
		"":              func(*roomReport) {},
		"another group": func(q *roomReport) { q.Group = "other" },
		"another epoch": func(q *roomReport) { q.Epoch++ },
		"two segments":  func(q *roomReport) { q.Below += size },
		"negative":      func(q *roomReport) { q.Capacity = -1 },
	} {
		q := roomReport{cfg.Cluster, cfg.Group, f.role.Epoch, 9, pins.Room{Below: size}}
		change(&q)
		frame, err := exchange(t.Context(), cfg, f.role.MasterAddr, q.encode())
		floor, waiver, decodeErr := decodeFloor(frame)
		if err = errors.Join(err, decodeErr); (name == "") != (err == nil && floor >= 3*size) || waiver != 0 {
			t.Errorf("%q: the floor is %d: %v", name, floor, err)
		}
	}
}

func FuzzRoom(f *testing.F) {
	f.Add((&roomReport{"c", "g", 1, 2, pins.Room{Capacity: 3, Start: 4, Below: 5, Limit: 6, Stop: 7}}).encode()[4:])
	f.Add(encodeFloor(8, 9)[4:])
	f.Fuzz(func(t *testing.T, b []byte) {
		var q roomReport
		if q.decode(b) == nil && !bytes.Equal(q.encode()[4:], b) {
			t.Errorf("%x became %+v", b, q)
		}
		if floor, waiver, err := decodeFloor(b); err == nil && !bytes.Equal(encodeFloor(floor, waiver)[4:], b) {
			t.Errorf("%x became %d", b, floor)
		}
	})
}
