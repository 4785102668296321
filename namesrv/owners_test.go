package namesrv

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func ofGroup(id uint64, r *Registration) *Registration {
	r.replica.groupID = id
	return r
}

func (b *bench) refuses(r *Registration) bool {
	_, _, err := b.register(r)
	return err != nil
}

func TestStrangersStayOutOfTheOwnersRoute(t *testing.T) {
	b := newBench(t)
	owner := ofGroup(7, replicaOf("a", 1, false, false))
	b.join(owner)
	check.Equal(t, "a follower", b.refuses(ofGroup(8, replicaOf("a", 2, false, false))), true)
	check.Equal(t, "a slave", b.refuses(ofGroup(9, reg("a", 3, "x:1", full))), true)
	check.Equal(t, "a standby", b.refuses(ofGroup(8, reg("a"+standbySuffix, 0, "x:2", full))), true)
	b.apply(b.table.Unregister(owner.Cluster, "a", owner.Addr))
	check.Equal(t, "without the owner", b.refuses(ofGroup(8, replicaOf("a", 2, true, false))), true)

	for second := 1; second <= 600; second++ {
		b.now = b.now.Add(time.Second)
		b.table.news.changed = false
		refused := b.refuses(ofGroup(8, replicaOf("a", 2, true, false)))
		check.Equal(t, fmt.Sprint("refused in second ", second), refused, true)
		check.Equal(t, "the file is written", b.table.news.changed, false)
	}
	b.join(owner)
}

func TestBrokerIsMadeAgainAfterItsHostHasVanished(t *testing.T) {
	b := newBench(t)
	old, next := ofGroup(7, replicaOf("a", 1, false, false)), ofGroup(8, replicaOf("a", 2, true, false))
	b.join(old)
	b.now = b.now.Add(time.Millisecond)
	check.Equal(t, "while the former seems to live", b.refuses(next), true)
	b.now = b.now.Add(old.Timeout / silentPart)
	b.join(next)
	check.Equal(t, "members and conflicts", fmt.Sprint(b.members("a"), b.table.news.conflicts), "map[0:a:2] []")
}

func TestBrokersThatDisplaceEachOtherAreTwins(t *testing.T) {
	b := newBench(t)
	for i, c := range []struct {
		addr      string
		link      Link
		conflicts int
	}{{"x:1", 1, 0}, {"y:1", 2, 0}, {"x:1", 3, 0}, {"y:1", 2, 1}} {
		r := ofGroup(7, reg("a", 0, c.addr, full))
		r.Link = c.link
		b.join(r)
		check.Equal(t, fmt.Sprint("conflicts of registration ", i), len(b.table.news.conflicts), c.conflicts)
	}
}

func TestOwnerOutlastsARestartUntilTheNameIsAssigned(t *testing.T) {
	registers := func(f *fixture, group, addr string) bool {
		h := with{registerHeader("a", 0, addr), routeext.GroupID, group}
		return f.call(code.RegisterBroker, h, registerBody("T1", "T2")).Err() == nil
	}
	assigns := func(f *fixture, addr string) bool {
		h := rocketmq.WithFields(nil, routeext.AssignedName, "a", routeext.AssignedAddr, addr)
		return f.call(code.AssignBrokerName, h, nil).Err() == nil
	}
	f := start(t, nil)
	check.Equal(t, "at first", fmt.Sprint(registers(f, "7", "x:1"), registers(f, "8", "y:1")), "true false")
	check.NoError(t, f.owners.Flush())
	f = startOn(t, Options{FS: f.files}, nil)
	check.Equal(t, "after a restart", fmt.Sprint(registers(f, "8", "y:1"), len(f.conflicts.List())), "false 1")
	check.Equal(t, "the owner", registers(f, "7", "x:1"), true)
	check.Equal(t, "orders", fmt.Sprint(assigns(f, "z:1"), assigns(f, "y:1")), "false true")
	check.Equal(t, "the former owner has left the route", f.lookup("T1") == nil, true)
	f = startOn(t, Options{FS: f.files}, nil)
	check.Equal(t, "at last", fmt.Sprint(registers(f, "7", "x:1"), registers(f, "8", "y:1")), "false true")
}
