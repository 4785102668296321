package rpc

import (
	"runtime"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting"
)

// Lanes are the worker pools for requests that may block.
type Lanes struct {
	Pull, Query, Admin *remoting.Lane
	// Archive keeps reads of cold storage from delaying those of the disk. It is nil without it.
	Archive *remoting.Lane
	// Control serves users, quotas and the servers of the cluster. Tenants cannot fill it. Its
	// changes mostly wait for the log, and share a sync as those of Change do.
	Control *remoting.Lane
	// Change serves the small requests that create, update or delete a topic or a group. They mostly
	// wait for the log, and the more of them wait at once, the more share a sync.
	Change *remoting.Lane
	// Gather serves the requests that wait for the other replicas.
	Gather *remoting.Lane
	// Deletion serves deletions by list, which are slow on purpose, one list at a time.
	Deletion *remoting.Lane
	// Filter serves the reads whose filters need much of a processor.
	Filter *remoting.Lane
	// Deferred serves inline requests that have waited for a quota, or have a large body. As on a
	// reader, they must not block.
	Deferred *remoting.Lane
}

const (
	// changeWorkers bounds the requests of Lanes.Change that share a sync.
	changeWorkers = 128
	// maxChangeBody bounds the work of each. A heartbeat of that size has about ten groups.
	maxChangeBody = 8 << 10
)

func newLanes(c *conf.Broker) Lanes {
	computing := (runtime.GOMAXPROCS(0) + 1) / 2
	l := Lanes{
		Control:  remoting.NewLane("control", 32, int(c.AdminBrokerThreadPoolQueueCapacity), 0),
		Change:   remoting.NewLane("change", changeWorkers, int(c.AdminBrokerThreadPoolQueueCapacity), 0),
		Gather:   remoting.NewLane("gather", 32, int(c.AdminBrokerThreadPoolQueueCapacity), 0),
		Deletion: remoting.NewLane("deletion", 1, maxWaitingLists, 0),
		Filter:   remoting.NewLane("filter", computing, int(c.PullThreadPoolQueueCapacity), 0),
		Deferred: remoting.NewLane("deferred", computing, int(c.PullThreadPoolQueueCapacity), 0),
		Pull:     remoting.NewLane("pull", 16, int(c.PullThreadPoolQueueCapacity), 0),
		Query:    remoting.NewLane("query", 4, int(c.QueryThreadPoolQueueCapacity), 0),
		Admin:    remoting.NewLane("admin", 8, int(c.AdminBrokerThreadPoolQueueCapacity), 0),
	}
	l.Pull.GiveWay()
	if c.ColdStorePath != "" {
		l.Archive = remoting.NewLane("cold storage", 16, int(c.PullThreadPoolQueueCapacity), 0)
		l.Archive.GiveWay()
	}
	l.Configure(c)
	return l
}

// Configure sets how long requests may wait for a worker.
func (l Lanes) Configure(c *conf.Broker) {
	limit := func(waitMs int64) time.Duration {
		if !c.BrokerFastFailureEnable {
			return 0
		}
		return time.Duration(waitMs) * time.Millisecond
	}
	l.Pull.SetMaxWait(limit(c.WaitTimeMillsInPullQueue))
	if l.Archive != nil {
		l.Archive.SetMaxWait(limit(c.WaitTimeMillsInPullQueue))
	}
	l.Filter.SetMaxWait(limit(c.WaitTimeMillsInPullQueue))
	l.Admin.SetMaxWait(limit(c.WaitTimeMillsInAdminBrokerQueue))
	l.Change.SetMaxWait(limit(c.WaitTimeMillsInAdminBrokerQueue))
	l.Gather.SetMaxWait(limit(c.WaitTimeMillsInAdminBrokerQueue))
	l.Control.SetMaxWait(limit(c.WaitTimeMillsInAdminBrokerQueue))
}

// Run starts the workers in g.
func (l Lanes) Run(g *lifecycle.Group) {
	all := []*remoting.Lane{
		l.Pull, l.Query, l.Admin, l.Change, l.Archive, l.Control, l.Filter, l.Deferred, l.Deletion, l.Gather,
	}
	for _, lane := range all {
		if lane != nil {
			lane.Run(g)
		}
	}
}

// forChange returns the lane of a request that waits for a change of a topic or a group. Only few
// large requests may run at a time, because of the memory and the processor time that they take.
func (l Lanes) forChange(r *remoting.Request) *remoting.Lane {
	if len(r.Body) > maxChangeBody {
		return l.Admin
	}
	return l.Change
}

// repeatsRead reports whether r has been admitted before, and is being repeated for its read.
func (l Lanes) repeatsRead(r *remoting.Request) bool { return l.readsDisk(r) || l.Filter.Runs(r) }

// readsDisk reports whether r is being repeated because its messages were not in memory.
func (l Lanes) readsDisk(r *remoting.Request) bool {
	readsColdStorage := l.Archive != nil && l.Archive.Runs(r)
	return l.Pull.Runs(r) || readsColdStorage
}
