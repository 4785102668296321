package delay

import (
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
)

func TestCopyWithoutItsCursorIsNotRepeated(t *testing.T) {
	f := newFixture(t, false)
	f.put("T", 1, "a")
	f.put("T", 1, "b")
	f.run()
	f.clk.Advance(2 * time.Second)
	f.sampleClocks()
	_, _, err := f.collect(f.store.Queues.Get(store.ScheduleTopic, 0), 0, nil)
	check.NoError(f.t, err)

	// A crash keeps only the first record of the batch.
	entry, err := f.Journal.Entry(&f.batch.Drafts()[0])
	check.NoError(f.t, err)
	check.NoError(f.t, f.Journal.Active().Append([]commitlog.Entry{entry}, nil))
	f.Journal.Flush()
	f.kill()
	f.close() // The progress must also pass through a checkpoint.
	f.open()

	f.run()
	if got := f.delivered("T"); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("delivered %q", got)
	}
}
