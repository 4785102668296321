package account

import (
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

// A damaged record may be a timer or a transaction, whose topic can no longer be read. Its loss concerns
// no single group, so it has a skip set of its own, in which the offsets are those of the log.

// everyGroup is the key of that skip set.
var everyGroup = Key{Group: adminext.EveryGroup, Topic: state.Topic}

const (
	// maxUnwritten bounds the records that wait for a term.
	maxUnwritten = 1 << 12
	// unwrittenLifetime is how long a replica reports a record that it has given up alone.
	unwrittenLifetime = time.Hour
)

// lostRecords holds the records that are given up and not in the skip set yet.
type lostRecords struct {
	offsets []int64
	last    time.Time
	wake    lifecycle.Signal
}

// GiveUp notes the loss of the record at a log offset. It can be called anywhere.
func (sv *Service) GiveUp(phy int64) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if len(sv.lost.offsets) < maxUnwritten {
		sv.lost.offsets = append(sv.lost.offsets, phy)
	}
	sv.lost.last = sv.Clock.Now()
	if sv.lost.wake != nil {
		sv.lost.wake.Send()
	}
}

// unwritten returns the offsets that GiveUp has noted.
func (sv *Service) unwritten() []int64 {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if sv.Clock.Now().Sub(sv.lost.last) > unwrittenLifetime {
		sv.lost.offsets = nil
	}
	return slices.Clone(sv.lost.offsets)
}

// GivenUp counts the damaged records whose loss nobody has dismissed. Only a master counts the skip set,
// so that a sum over the replicas is right.
func (sv *Service) GivenUp() (n int64) {
	l := sv.applied(everyGroup)
	unwritten := sv.unwritten()
	if sv.Journal.Active() == nil {
		// A record that the master has given up too is the master's to report, until it is dismissed there.
		unwritten = slices.DeleteFunc(unwritten, func(phy int64) bool {
			_, isListed := l.at(phy)
			return isListed
		})
		l = nil
	}
	for _, phy := range unwritten {
		l = l.with(Skip{Begin: phy, End: phy + 1, Reason: adminext.Damaged, Open: true})
	}
	for _, s := range l {
		if s.Open {
			n += s.Count()
		}
	}
	return n
}

// RunMaster implements journal.MasterService. It writes what GiveUp has noted.
func (sv *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	wake := lifecycle.NewSignal()
	sv.mu.Lock()
	sv.lost.wake = wake
	sv.mu.Unlock()
	step := func(context.Context) (time.Duration, error) {
		offsets := sv.unwritten()
		if len(offsets) == 0 {
			return journal.Idle, nil
		}
		err := sv.Commit(t, func(e *Entry) {
			for _, phy := range offsets {
				e.Pass(everyGroup, phy, phy+1, adminext.Damaged)
			}
		})
		if err != nil {
			return time.Second, err
		}
		sv.mu.Lock()
		defer sv.mu.Unlock()
		written := func(phy int64) bool { return slices.Contains(offsets, phy) }
		sv.lost.offsets = slices.DeleteFunc(sv.lost.offsets, written)
		return 0, nil
	}
	return t.Run(ctx, journal.Job{
		Step: step, Wake: wake, Log: sv.Log.Warn,
		Failure: "cannot store the report that a damaged message is lost; will retry, but a restart would forget it",
	})
}
