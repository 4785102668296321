package saved

import (
	"fmt"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/savedfile"
)

// diskWith reports some free space, and has room for anything.
type diskWith struct {
	*vfs.Mem
	free int64
}

func (d diskWith) Usage(string) (total, free int64, _ error) { return d.free, d.free, nil }

func TestLostMessagesAreSavedOnlyIfTheyLeaveRoom(t *testing.T) {
	b := brokertest.New(t, nil)
	b.Start()
	b.PutTopic("T", 1)
	from := b.Put("T", 0, "a")
	b.Put("T", 0, "b")
	size := b.Store.Log.End() - from
	failed := "0 its messages were dropped without being saved: " + errNoRoom.Error() + "; "
	for free, want := range map[int64]string{freeShare * size: "2 ; 2 ; ", freeShare*size - 1: failed + failed} {
		fsys := diskWith{vfs.NewMem(clock.Real{}), free}
		check.NoError(t, fsys.MkdirAll("/store"))
		lost := &Lost{
			FS: fsys, Dir: "/store", BrokerName: "a", DelayOf: func(int) time.Duration { return 0 },
			CommitLog: b.Store.Log, Files: savedfile.Open(fsys, "/store"), Log: zap.NewNop(),
		}
		lost.Save(t.Context(), from)
		lost.Save(t.Context(), from) // A replica may cut its log twice in a row.
		var got string
		for _, f := range savedfile.Open(fsys, "/store").Look() {
			got += fmt.Sprint(f.Messages, " ", f.Trouble, "; ")
		}
		check.Equal(t, "the files that wait", got, want)
	}
}
