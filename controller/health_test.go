package controller

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
)

// smallDisk is the machine's file system with other figures.
type smallDisk struct {
	vfs.OS
	available atomic.Int64
}

func (d *smallDisk) Usage(string) (total, available int64, err error) {
	return 100 << 20, d.available.Load(), nil
}

// startVirtual runs a quorum of one in a bubble. beforeWrite decides the outcome of its transactions.
func startVirtual(t *testing.T, fsys vfs.FS, beforeWrite func(*Server) error) (*Server, *cluster.Client) {
	cfg := testConf(t, []string{"127.0.0.1:9878"}, 0)
	network := simnet.New(1, time.Millisecond, time.Millisecond).Endpoint(netip.MustParseAddr("127.0.0.1"))
	s := check.Must(New(cfg, Options{Log: zap.NewNop(), Clock: clock.Real{}, FS: fsys, Net: network}))
	s.store.file.Fault = func(op vfs.Op) error {
		if op != vfs.OpWriteAt {
			return nil
		}
		return beforeWrite(s)
	}
	g := lifecycle.New(context.Background())
	g.Go("controller", s.Run)
	t.Cleanup(func() { check.NoError(t, g.Stop()) })
	time.Sleep(time.Second)
	return s, cluster.Via(s.client, time.Second)
}

func TestControllerWhoseDiskHangsClaimsNoLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		s, client := startVirtual(t, vfs.OS{}, func(*Server) error {
			if hangs.Swap(false) {
				time.Sleep(5 * time.Second)
			}
			return nil
		})
		view := func() string {
			v := client.AskController(t.Context(), s.node.Self.Addr)
			return fmt.Sprintf("%t %q %d %s", v.IsLeader, v.ControllerLeaderID, v.Health.Term, v.Health.Trouble)
		}
		check.Equal(t, "before", view(), `true "n0" 2 `)
		hangs.Store(true)
		s.node.propose(applyN(1), func(Result, error) {})
		time.Sleep(2 * time.Second)
		check.Equal(t, "meanwhile", view(), `false "" 2 its disk hangs: a write has taken 2s`)
		check.Equal(t, "readiness", strings.HasPrefix(fmt.Sprint(s.ready()), "its disk hangs"), true)
		check.Equal(t, "a read", readAt(t, s.node), errNotLeader)
		time.Sleep(4 * time.Second)
		check.Equal(t, "after", view(), `true "n0" 2 `)
	})
}

func TestControllerWritesIntoItsReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := new(smallDisk)
		disk.available.Store(50 << 20)
		reserve := func(s *Server) int64 { return check.Must(os.Stat(s.store.path(reserveFile))).Size() }
		s, client := startVirtual(t, disk, func(s *Server) error {
			if disk.available.Load() == 0 && reserve(s) > reserveBytes-2*reserveStep {
				return &os.PathError{Op: "write", Err: syscall.ENOSPC}
			}
			return nil
		})
		disk.available.Store(0)
		must(t, s.node, applyN(1))
		time.Sleep(2 * diskInterval)
		check.Equal(t, "reserve", reserve(s), reserveBytes-2*reserveStep)
		check.Equal(t, "used", *client.AskController(t.Context(), s.node.Self.Addr).Health.DiskRatio, 1)
		disk.available.Store(50 << 20)
		time.Sleep(2 * diskInterval)
		check.Equal(t, "reserve with room", reserve(s), reserveBytes)
	})
}

func TestMembersThatJoinAtOnceBothStayWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, client := startVirtual(t, vfs.OS{}, func(*Server) error { return nil })
		const seen = "n0-127.0.0.1:9878"
		for _, newcomer := range []string{"n1-127.0.0.1:1", "n2-127.0.0.1:2"} {
			check.NoError(t, client.Do(t.Context(), s.node.Self.Addr, cluster.Request{
				Code:   code.UpdateControllerConfig,
				Header: rocketmq.WithFields(nil, adminext.KnownMembersField, seen),
				Body:   []byte("controllerDLegerPeers=" + seen + ";" + newcomer),
			}))
		}
		s.node.view(func(st *State) { check.Equal(t, "wanted members", len(st.quorum.Wanted), 3) })
	})
}
