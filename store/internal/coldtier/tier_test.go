package coldtier

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/internal/repair"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/pins"
)

const uploaded = 2 * parttest.SegmentSize

// newTier returns the tier of a master whose first two segments are uploaded, and still local.
func newTier(t *testing.T) (*Tier, *objstoretest.Mem) {
	d, bucket := parttest.New(t), objstoretest.NewMem()
	repairs := &repair.Repairer{Dir: d.Dir, Log: d.Log, Mark: &d.Checkpoint.Damaged}
	tier := &Tier{Deps: Deps{Files: d, Pins: pins.NewBoard(d.Clock), Repairs: repairs}}
	cfg := &cold.Config{ReadTimeout: time.Minute, Open: func() (objstore.Store, error) { return bucket, nil }}
	tier.Live.Store(cfg)
	check.NoError(t, d.Projections.Open([]projection.Projection{check.Must(tier.Connect(cfg, d.Dir))}, 0))
	check.NoError(t, tier.Open())
	t.Cleanup(func() { check.NoError(t, tier.Close()) })
	parttest.Fill(t, d, uploaded)
	archiver := tier.Archiver("c", "g", func(op cold.Op) error {
		tier.catalog.current.Store(tier.catalog.load().Apply(op, d.Log.End()))
		return nil
	})
	for range 10 {
		check.NoError(t, archiver.Step(t.Context(), cold.Policy{}))
	}
	check.Equal(t, "the end of the uploads", tier.Uploaded(math.MaxInt64), uploaded)
	return tier, bucket
}

func TestCatalogIsKnownAtLevel2(t *testing.T) {
	tier, _ := newTier(t)
	check.Equal(t, "level", tier.Projections.Find(catalogName).Level(), format.Level2)
}

func TestOldCheckAllowsNoDeletion(t *testing.T) {
	for age, want := range map[time.Duration]int64{0: parttest.SegmentSize, 2 * checkLifetime: 0} {
		tier, bucket := newTier(t)
		tier.check = tier.startCheck(&tier.catalog.load().Segments[0], false)
		<-tier.check.done
		tier.check.endedAt = tier.check.endedAt.Add(-age)
		bucket.Fail(objstoretest.All, errors.New("the bucket is away"))
		check.Equal(t, fmt.Sprint("released after ", age), check.Must(tier.Release(uploaded, false)), want)
	}
}

func TestLostQueueIsRestoredUnlessTheStoreStartsOver(t *testing.T) {
	tier, _ := newTier(t)
	check.Must(tier.Log.RemoveBefore(check.Must(tier.Release(math.MaxInt64, false)), 10))
	check.NoError(t, tier.ResetQueues())
	q := tier.Queues.Get("T", 0)

	catalog, resets := tier.Current()
	check.NoError(t, tier.Replace(func() error { return nil }))
	err := tier.RestoreQueues(t.Context(), catalog, resets)
	check.Equal(t, "an outdated restore is refused", errors.Is(err, errStartedOver), true)
	_, err = tier.FirstStored(q)
	check.Equal(t, "the answer before the restore", err, errRestoring)

	check.NoError(t, tier.FollowCatalog(t.Context()))
	check.Equal(t, "the first offset", check.Must(tier.FirstStored(q)), 0)
}
