package replica

import (
	"errors"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/state"
)

func TestFullReplicaLearnsOfUploads(t *testing.T) {
	t.Parallel()
	f, bucket := newFleet(t), objstoretest.NewMem()
	must := func(errs ...error) {
		t.Helper()
		check.NoError(t, errors.Join(errs...))
	}
	for _, id := range []int64{1, 2} {
		m := f.start(id)
		m.end()
		m.cfg.Cold = &cold.Config{Open: func() (objstore.Store, error) { return bucket, nil }}
		f.start(id)
	}
	f.freeze(true) // The master confirms alone.
	m, r := f.elect(1), f.members[2]
	archiver := m.store.Archiver("c", "g", func(op cold.Op) error {
		return m.store.Propose(nil, state.ColdOp(op.Encode()))
	})
	must(archiver.Step(t.Context(), cold.Policy{}))
	m.put("T", 130)
	f.await("copy", func() bool { return r.store.Dispatched() == m.store.Log.End() })
	r.fs.SetFree(testSegment - 1)
	m.put("T", 130)
	f.await("uploads", func() bool {
		must(archiver.Step(t.Context(), cold.Policy{}))
		return m.store.ColdStatus().Catalog.End == 4*testSegment
	})
	f.await("adopted uploads", func() bool { return r.store.ColdStatus().Catalog.End >= 2*testSegment })
	if end := r.store.Log.End(); end > 3*testSegment {
		t.Fatalf("the replica was not full: its log ends at %d", end)
	}
}
