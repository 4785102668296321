package replica

import (
	"errors"
	"reflect"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/projection/pins"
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
		"two reports":   func(q *roomReport) { q.Digests = make([]digest.Report, 2) },
		"negative":      func(q *roomReport) { q.Capacity = -1 },
	} {
		q := roomReport{cfg.Cluster, cfg.Group, f.role.Epoch, 9, pins.Room{Below: size}, nil}
		change(&q)
		frame, err := exchange(t.Context(), cfg, f.role.MasterAddr, q.encode())
		a, decodeErr := decodeFloor(frame)
		if err = errors.Join(err, decodeErr); (name == "") != (err == nil && a.Floor >= 3*size) || a.Waiver != 0 {
			t.Errorf("%q: the floor is %d: %v", name, a.Floor, err)
		}
	}
}

func FuzzRoom(f *testing.F) {
	room := pins.Room{Capacity: 3, Start: 4, Below: 5, Limit: 6, Stop: 7}
	for _, digests := range [][]digest.Report{nil, {{Mark: 1, Parts: map[string]uint64{"state": 2}}}} {
		f.Add((&roomReport{"c", "g", 1, 2, room, digests}).encode()[4:])
		f.Add((&floorAnswer{8, 9, 0, digests}).encode()[4:])
		f.Add((&roomReport{"c", "g", 1, 2, pins.Room{Short: 10}, digests}).encode()[4:])
		f.Add((&floorAnswer{8, 9, 10, digests}).encode()[4:])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		// Digests have several encodings, so the frame need not be the same again.
		var q, again roomReport
		if q.decode(b) == nil && (again.decode(q.encode()[4:]) != nil || !reflect.DeepEqual(q, again)) {
			t.Errorf("%x became %+v and %+v", b, q, again)
		}
		if a, err := decodeFloor(b); err == nil && !reflect.DeepEqual(a, check.Must(decodeFloor(a.encode()[4:]))) {
			t.Errorf("%x became %+v", b, a)
		}
	})
}
