package unsupported

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOrdinaryRequestsPassWithoutAllocating(t *testing.T) {
	allocations := testing.AllocsPerRun(10, func() {
		check.NoError(t, Property([]byte("KEYS")))
	})
	check.Equal(t, "allocations", allocations, 0)
}

func TestEveryFeatureThatAStoreCanShowSaysWhatIsLost(t *testing.T) {
	for _, f := range Features {
		check.Equal(t, f.Name, f.Loss != "", true)
	}
}

func TestReportIsBounded(t *testing.T) {
	var l Losses
	for i := range maxNames + 7 {
		l.add(&Features[0], "topic %q", fmt.Sprint(i))
	}
	check.Equal(t, "the rest is counted", strings.HasSuffix(l.Lines()[0], ", and 7 more"), true)
}

func FuzzTieredMetadataIsAlwaysALoss(f *testing.F) {
	f.Add([]byte(`{"topicMetadataTable":{"T":{"topicId":1}}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		fsys := vfs.NewMem(clock.Real{})
		check.NoError(t, fsys.MkdirAll("/s/config"))
		check.NoError(t, fsys.WriteFileAtomic("/s/config/tieredStoreMetadata.json", data))
		var l Losses
		check.NoError(t, l.AddFiles(fsys, "/s"))
		check.Equal(t, "features", len(l.Lines()), 1)
	})
}
