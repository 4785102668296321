package recovery

import (
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/state"
)

func TestTruncatedSegmentKeepsTheMarkOfLaterDamage(t *testing.T) {
	const later = 2*parttest.SegmentSize + 1
	for known, want := range map[int64]int64{0: 1, later: later} {
		r := newRecovery(t)
		r.damage = map[int64]error{}
		r.Checkpoint.SegmentSize = parttest.SegmentSize
		parttest.Fill(t, r.Files, 3*parttest.SegmentSize)
		r.Checkpoint.Damaged.Store(known)
		check.NoError(t, r.Save(true))
		check.NoError(t, r.FS.WriteFileAtomic(r.segmentPath(0), nil))
		folders := logdir.New(logdir.Config{Dirs: []string{r.Path("commitlog")}}, r.FS, r.Clock)
		check.NoError(t, r.recreateSegments(folders, 0))
		check.Equal(t, "the saved mark", check.Must(checkpoint.Read(r.Dir)).Damaged, want)
	}
}

func TestReplayPassesOnlyTheDamagedBodiesOfApplications(t *testing.T) {
	r := newRecovery(t)
	r.Repairs.Dir, r.Replicated, r.Checkpoint.Last.Grouped = r.Dir, true, true
	dispatch := r.verifying(func(int64, *message.View) error { return nil })
	host := netip.MustParseAddrPort("127.0.0.1:1")
	for topic, passes := range map[string]bool{
		"T": true, rocketmq.HalfTopic: true, rocketmq.TimerTopic: true,
		state.Topic: false, rocketmq.OpTopic: false, rocketmq.InternalPrefix + "waiting": false,
	} {
		draft := &message.Draft{Topic: topic, Body: []byte("4096,"), BornHost: host, StoreHost: host}
		check.NoError(t, draft.Prepare())
		e := []commitlog.Entry{{Draft: draft, Next: &r.Queues.GetOrCreate("T", 0).Next}}
		r.Reached(check.Must(r.Log.Append(e)))
		check.NoError(t, r.Log.Write())
		var v message.View
		check.Must(r.Log.Record(e[0].Phy, nil, &v))
		v.Body()[0] ^= 1
		check.Equal(t, topic+" passes", dispatch(e[0].Phy, &v) == nil, passes)
	}
}
