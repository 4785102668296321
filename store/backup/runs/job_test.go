package runs

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// little is more than the snapshot and a few records.
const little = 8 << 10

func TestALaterRunCopiesOnlyWhatIsNew(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.brokers["a"]
	c.backUp()
	a.write("the last segment grows", 3)
	c.backUp()
	wantAtMost(t, "bytes of a", a.sent, little)
	wantAtMost(t, "bytes of b", c.brokers["b"].sent, little)

	check.NoError(t, a.store.Clean(true))
	check.Equal(t, "segments have expired", a.store.Log.Min() > 0, true)
	a.write("after the expiry", perSegment)
	delete(c.brokers, "b")
	c.start("c", check.MemoryDir(t)).write("added", 3)
	check.Equal(t, "groups", fmt.Sprint(c.backUp().Names()), "[a c]")
	wantAtMost(t, "bytes of a", a.sent, segmentSize+little)
	c.wantRuns(3)
}

func TestNoObjectShowsPlainText(t *testing.T) {
	c := newCluster(t, "a")
	c.backUp()
	for _, key := range c.bucket.Keys() {
		for _, text := range []string{"first.", "hidden", c.key.identity.Recipient().String()} {
			check.Equal(t, key+" shows "+text, bytes.Contains(c.read(key), []byte(text)), false)
		}
	}
}

// The two histories have records of the same sizes and contents at the same offsets.
func TestAnotherHistoryReusesOnlyItsBeginning(t *testing.T) {
	c := newCluster(t, "a")
	common := c.backUp()
	c.brokers["a"].write("later", 2*perSegment)
	c.backUp()

	c.time.Advance(time.Millisecond)
	restored := c.start("a", check.Must(c.restore(common.Group("a"))))
	restored.write("later", 2*perSegment)
	c.backUp()
	wantAtMost(t, "bytes after the restoration", restored.sent, 2*segmentSize+little)

	c.start("a", check.Must(c.restore(common.Group("a"))))
	c.backUp()
	wantAtMost(t, "bytes of a shorter log", c.brokers["a"].sent, little)

	c.start("a", check.MemoryDir(t)).write("first", 5*perSegment+20)
	c.backUp()
	c.wantRuns(5)
}

func TestAnInterruptedRunIsRepeatedWithWhatItHasStored(t *testing.T) {
	c := newCluster(t, "a", "b")
	whole := c.backUp()
	b := c.brokers["b"]
	b.write("new", 6*perSegment)
	b.cutAfter(7)
	c.time.Advance(time.Hour)
	saved := b.service.LastSaved()
	_, err := c.begin()
	wantError(t, err, errCut.Error())
	check.Equal(t, "the time of b's last backup", b.service.LastSaved(), saved)
	check.Equal(t, "the run to restore", check.Must(c.Find(t.Context(), "")).ID, whole.ID)
	c.wantRuns(2)

	b.beforeRead = nil
	c.backUp()
	wantAtMost(t, "bytes of the repetition", b.sent, 2*segmentSize)
	check.Equal(t, "the time of b's last backup", b.service.LastSaved(), c.time.Now().Unix())
	c.wantRuns(3)
}

func TestAFullBucketLeavesEarlierRunsWhole(t *testing.T) {
	c := newCluster(t, "a")
	c.backUp()
	a := c.brokers["a"]
	a.write("new", perSegment)
	a.beforeRead = func() error {
		c.bucket.Fail(objstoretest.Put, errCut)
		return nil
	}
	_, err := c.begin()
	wantError(t, err, errCut.Error())
	c.bucket.Heal()
	c.wantRuns(1)
}

func TestARunLacksAGroupThatOnlyTheOthersKnow(t *testing.T) {
	c := newCluster(t, "a")
	c.brokers["a"].names.Members = []string{"down"}
	check.Equal(t, "lacks", fmt.Sprint(c.backUp().Lacks), "[down]")
	_, err := c.Find(t.Context(), "")
	wantError(t, err, "has some of the broker groups")
	wantError(t, c.backUpAndPrune(1), "only a complete run")
}

func TestTheBrokerOfAnotherGroupIsRefused(t *testing.T) {
	c := newCluster(t, "a")
	c.brokers["a"].names.BrokerName = "b"
	_, err := c.begin()
	wantError(t, err, `belongs to "b"`)
}

func TestADamagedObjectIsNamedAndCopiedAgain(t *testing.T) {
	c := newCluster(t, "a")
	g := c.backUp().Group("a")
	key := g.Log[2]
	changed := c.read(key)
	changed[len(changed)/2] ^= 1
	for _, data := range [][]byte{changed, c.read(g.Log[1])} {
		check.NoError(t, c.put(t.Context(), key, data))
		_, err := c.restore(g)
		wantError(t, err, key)
		wantError(t, err, "remove that object")
	}
	check.NoError(t, c.bucket.Delete(t.Context(), key))
	check.NoError(t, c.put(t.Context(), g.Log[4], []byte("cut")))
	check.NoError(t, c.backUpAndPrune(1))
	wantAtMost(t, "bytes", c.brokers["a"].sent, 2*segmentSize+little)
	c.wantRuns(1)
}

func TestARunIsRemovedIfAnObjectDisappearsMeanwhile(t *testing.T) {
	c := newCluster(t, "a")
	job := check.Must(c.begin())
	check.NoError(t, c.bucket.Delete(t.Context(), job.run.Groups[0].Log[0]))
	_, err := job.Finish(t.Context())
	wantError(t, err, "was removed during the backup")
	c.wantRuns(0)
}

func TestObjectsEndAtTheirSize(t *testing.T) {
	c := newCluster(t, "a")
	c.pieceSize = 1
	c.backUp()
	c.wantRuns(1)
}

func TestAWrongLocationOrKeyIsRefused(t *testing.T) {
	c := newCluster(t)
	_, err := Open(t.Context(), c.bucket, newKey())
	wantError(t, err, "have another key")
	check.NoError(t, c.put(t.Context(), labelKey, []byte(`{"version":2}`)))
	wantError(t, Probe(t.Context(), c.bucket), "needs a later release")
	check.NoError(t, c.bucket.Delete(t.Context(), labelKey))
	wantError(t, Probe(t.Context(), c.bucket), ErrEmpty.Error())
	check.NoError(t, c.put(t.Context(), "log/notes", nil))
	wantError(t, Probe(t.Context(), c.bucket), `other files than backups, such as "log/notes"`)
	_, err = ParseKey([]byte("AGE-SECRET-KEY-1WRONG"))
	wantError(t, err, "want a line")
}

func TestIDsRiseDespiteTheClock(t *testing.T) {
	now := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	check.Equal(t, "first", nextID(now, ""), "20300102T030405Z")
	check.Equal(t, "after a later one", nextID(now, "20400101T000000Z"), "20400101T000001Z")
}

func FuzzNames(f *testing.F) {
	f.Add("log/a/00000000000000000000-9-3-ab-abcdefghijkl-5.age", []byte("123456789"))
	f.Add("s3://b/p/runs/20300102T030405Z", []byte{})
	f.Fuzz(func(t *testing.T, key string, data []byte) {
		if o, ok := parseLogKey(key); ok && o.Describes(data) && o.To-o.From != int64(len(data)) {
			t.Errorf("%s describes %d bytes", key, len(data))
		}
		if id := idOf(key); id != "" && sizeOf(key) >= 0 {
			t.Errorf("%s is both a run and data", key)
		}
	})
}
