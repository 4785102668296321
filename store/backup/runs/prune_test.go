package runs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
)

// age gives a cluster runs whose oldest segments have expired since.
func (c *cluster) age(runs int) {
	for range runs {
		c.backUp()
		for _, b := range c.brokers {
			b.write("more", 2*perSegment)
			check.NoError(c.t, b.store.Clean(true))
		}
	}
}

func TestPruningKeepsWhatKeptRunsNeedAndOtherFiles(t *testing.T) {
	c := newCluster(t, "a", "b")
	others := []string{"active/notes", "log/a/notes", "notes", "runs/20200101T000000Z.txt", "state/a/x.age"}
	for _, key := range others {
		check.NoError(t, c.put(t.Context(), key, nil))
	}
	c.age(3)
	check.NoError(t, c.backUpAndPrune(9))
	c.wantRuns(4)
	check.NoError(t, c.backUpAndPrune(3))
	c.wantRuns(3)
	check.Equal(t, "other objects", fmt.Sprint(slices.Sorted(slices.Values(c.unlisted()))), fmt.Sprint(others))
}

func TestPruningWaitsForAKilledRunAndDoesNotCountIt(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.age(2)
	c.brokers["b"].cutAfter(3)
	_, err := c.begin()
	wantError(t, err, errCut.Error())
	c.brokers["b"].beforeRead = nil
	before := c.bucket.Keys()
	wantError(t, c.backUpAndPrune(1), ErrBusy.Error())
	for _, key := range before {
		check.Equal(t, key+" stays", slices.Contains(c.bucket.Keys(), key), true)
	}

	c.time.Advance(SilenceLimit)
	check.NoError(t, c.backUpAndPrune(3))
	c.wantRuns(4) // The killed one lies between three complete ones.
	check.NoError(t, c.backUpAndPrune(1))
	c.wantRuns(1)
	check.Equal(t, "other objects", fmt.Sprint(c.unlisted()), "[]")
}

func TestPruningStopsAtAKeptRunThatItCannotRead(t *testing.T) {
	c := newCluster(t, "a")
	c.age(2)
	damaged := runKey(c.backUp().ID)
	check.NoError(t, c.put(t.Context(), damaged, []byte("damaged")))
	before := len(c.bucket.Keys())
	wantError(t, c.backUpAndPrune(2), damaged)
	check.Equal(t, "nothing is removed", len(c.bucket.Keys()) > before, true)
	check.NoError(t, c.bucket.Delete(t.Context(), damaged))
	check.NoError(t, c.backUpAndPrune(2))
	c.wantRuns(2)
}

// hookedStore calls a function before each deletion of a run or of data.
type hookedStore struct {
	objstore.Store
	beforeDelete func() error
}

func (s *hookedStore) Delete(ctx context.Context, key string) error {
	if !strings.HasPrefix(key, activePrefix) {
		if err := s.beforeDelete(); err != nil {
			return err
		}
	}
	return s.Store.Delete(ctx, key)
}

func TestInterruptedPruningLeavesEveryRunWhole(t *testing.T) {
	c := newCluster(t, "a")
	c.age(3)
	left := 2
	c.objects = &hookedStore{c.bucket, func() error {
		if left--; left < 0 {
			return errCut
		}
		return nil
	}}
	wantError(t, c.backUpAndPrune(1), errCut.Error())
	c.wantRuns(2)
}

func TestABackupBesidePruningReusesNothingThatIsRemoved(t *testing.T) {
	c := newCluster(t, "a")
	old := c.backUp()
	root := check.Must(c.restore(old.Group("a")))
	c.age(1)
	hooked := &hookedStore{Store: c.bucket}
	hooked.beforeDelete = func() error {
		hooked.beforeDelete = func() error { return nil }
		c.start("a", root) // This replica still has the segments that are being pruned.
		c.backUp()
		return nil
	}
	c.objects = hooked
	check.NoError(t, c.backUpAndPrune(1))
	c.wantRuns(2)
}

func TestPruningKeepsTheLastRunThatCanBeRestored(t *testing.T) {
	c := newCluster(t, "a")
	sound := c.backUp()
	c.brokers["a"].write("more", 2*perSegment)
	later := c.backUp().Groups[0].Log
	harmed := later[len(later)-1]
	data := c.read(harmed)
	data[len(data)/2]++
	check.NoError(t, c.put(t.Context(), harmed, data))
	for range 2 {
		wantError(t, c.backUpAndPrune(1), "remove that object")
	}
	check.Must(c.restore(&check.Must(c.Find(t.Context(), sound.ID)).Groups[0]))

	check.NoError(t, c.objects.Delete(t.Context(), harmed))
	check.NoError(t, c.backUpAndPrune(2)) // The older of the two lacks that object.
	check.NoError(t, c.backUpAndPrune(1))
	c.wantRuns(1)
}
